"""Reads keys and certificates as editors, shells and secret stores save them."""

import base64
import json
import re
from os import PathLike

FILE_BYTES_MAX = 1 << 20


def read_file(path: str | PathLike[str]) -> bytes:
    # The error of `open` would repeat the key.
    if "-----BEGIN" in str(path):
        raise ValueError("expected the name of a file, got its content")
    with open(path, "rb") as file:
        content = file.read(FILE_BYTES_MAX + 1)
    if len(content) > FILE_BYTES_MAX:
        raise ValueError(f"{path}: expected a key or certificates, but the file exceeds 1 MiB")
    return content


def decode_text(content: str | bytes, errors: str = "strict") -> str:
    """Decodes UTF-8, UTF-16 or UTF-32, and removes a byte order mark and surrounding white space."""
    text = content if isinstance(content, str) else content.decode(json.detect_encoding(content), errors)
    return text.lstrip("\ufeff").strip()


def find_blocks(content: str | bytes, label: str) -> list[bytes]:
    """Returns the DER of each PEM block whose label ends in `label`. Line breaks may be missing, indented or written as `\\n`."""
    text = " ".join(re.sub(r"\\[rn]", " ", decode_text(content, "replace")).split())
    bodies = re.findall(rf"-----BEGIN [A-Z ]*{label}-----([^-]*)-----END ", text)
    try:
        return [base64.b64decode(body.replace(" ", ""), validate=True) for body in bodies]
    except ValueError:
        raise ValueError(f"the {label.lower()} is damaged: copy the file again") from None
