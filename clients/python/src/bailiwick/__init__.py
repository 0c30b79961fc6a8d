"""The client of Bailiwick. Start with `Client`. Requests and answers are in `bailiwick.models`."""

from .client import Client
from .errors import (
    BailiwickError,
    InvalidError,
    NotFoundError,
    OverloadedError,
    RefusedError,
    StaleError,
    UnauthenticatedError,
    UnavailableError,
    UncertainError,
)
from .user import Token, User

__all__ = [
    "BailiwickError",
    "Client",
    "InvalidError",
    "NotFoundError",
    "OverloadedError",
    "RefusedError",
    "StaleError",
    "Token",
    "UnauthenticatedError",
    "UnavailableError",
    "UncertainError",
    "User",
]
