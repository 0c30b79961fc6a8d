"""The generated requests and answers. An absent field is `UNSET`, which is false."""

from .generated.models import *  # noqa: F403
