"""Decrypts backups and the bodies of users' commands, as `node/users/src/crypto/` does."""

import hmac
import struct
from dataclasses import dataclass
from functools import cache
from itertools import chain, count
from operator import xor
from pathlib import Path

from recording.logs.protobuf import read_fields, read_number

KEY_BYTES = 32
KEY_CHECK_BYTES = 16
NONCE_BYTES = 12
TAG_BYTES = 16
BLOCK = struct.Struct("<16I")
WORD_MASK = 0xFFFF_FFFF
COLUMNS = ((0, 4, 8, 12), (1, 5, 9, 13), (2, 6, 10, 14), (3, 7, 11, 15))
DIAGONALS = ((0, 5, 10, 15), (1, 6, 11, 12), (2, 7, 8, 13), (3, 4, 9, 14))
QUARTER_ROUNDS = COLUMNS + DIAGONALS


def derive_key(secret: bytes, label: str) -> bytes:
    """HKDF-SHA256."""
    extracted = hmac.digest(b"bailiwick v1", secret, "sha256")
    return hmac.digest(extracted, label.encode() + b"\x01", "sha256")


def compute_key_block(key: bytes, counter: int, nonce: bytes) -> bytes:
    """The block function of ChaCha20 (RFC 8439). Python's standard library has no cipher."""
    initial = BLOCK.unpack(b"expand 32-byte k" + key + counter.to_bytes(4, "little") + nonce)
    state = list(initial)
    for a, b, c, d in QUARTER_ROUNDS * 10:
        for total, added, mixed, bits in ((a, b, d, 16), (c, d, b, 12), (a, b, d, 8), (c, d, b, 7)):
            state[total] = (state[total] + state[added]) & WORD_MASK
            word = state[mixed] ^ state[total]
            state[mixed] = (word << bits | word >> (32 - bits)) & WORD_MASK
    return BLOCK.pack(*((x + y) & WORD_MASK for x, y in zip(initial, state, strict=True)))


@cache
def decrypt(key: bytes, nonce: bytes, sealed: bytes) -> bytes:
    """ChaCha20-Poly1305. The tag is not checked, since only made-up data is read."""
    ciphertext = sealed[:-TAG_BYTES]
    stream = chain.from_iterable(compute_key_block(key, counter, nonce) for counter in count(1))
    return bytes(map(xor, ciphertext, stream))


@dataclass(frozen=True)
class DomainCipher:
    keys_dir: Path

    def decrypt_backup_object(self, content: bytes) -> bytes:
        backup_key = derive_key((self.keys_dir / "row.key").read_bytes(), "backups")
        content = content[KEY_CHECK_BYTES:]
        return decrypt(derive_key(backup_key, "log"), content[:NONCE_BYTES], content[NONCE_BYTES:])

    def decrypt_body(self, wrapped_key: bytes, sealed_body: bytes) -> bytes:
        """Takes an encoded `WrappedKey` and an encoded `Sealed`."""
        key = read_fields(wrapped_key, "epoch", "nonce", "sealed")
        epoch_key = (self.keys_dir / f"epoch-{read_number(key['epoch'])}.key").read_bytes()
        data_key = decrypt(derive_key(epoch_key, "epoch wrapping"), key["nonce"], key["sealed"])
        body = read_fields(sealed_body, "nonce", "sealed")
        return decrypt(derive_key(data_key[:KEY_BYTES], "log"), body["nonce"], body["sealed"])
