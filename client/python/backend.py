"""Builds the wheel for pip (PEP 517). The usual backends would have to be downloaded first."""

import hashlib
from base64 import urlsafe_b64encode
from pathlib import Path
from zipfile import ZipFile, ZipInfo

VERSION = "0.4.0"
METADATA = f"""Metadata-Version: 2.1
Name: sett
Version: {VERSION}
Summary: A client for Sett, the replicated key-value store
License: Apache-2.0
Requires-Python: >=3.9
"""
WHEEL = "Wheel-Version: 1.0\nGenerator: sett\nRoot-Is-Purelib: true\nTag: py3-none-any\n"


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    """Writes the wheel, and returns its name. The module becomes a package, because only that can have py.typed."""
    info, name = f"sett-{VERSION}.dist-info", f"sett-{VERSION}-py3-none-any.whl"
    files = {
        "sett/__init__.py": Path("sett.py").read_bytes(),
        "sett/py.typed": b"",
        f"{info}/METADATA": METADATA.encode(),
        f"{info}/WHEEL": WHEEL.encode(),
    }
    record = ""
    for path, content in files.items():
        digest = urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
        record += f"{path},sha256={digest},{len(content)}\n"
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    with ZipFile(Path(wheel_directory, name), "w") as wheel:
        for path, content in files.items():
            wheel.writestr(ZipInfo(path), content)
    return name
