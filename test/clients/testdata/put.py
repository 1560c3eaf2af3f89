"""Writes a key with the settings of the environment, and prints "done" or the error."""

import sett

try:
    sett.Client().put("app/settings", "")
    print("done")
except sett.Error as error:
    print(f"{error.code}: {error}")
except ValueError as error:
    print(f"setting: {error}")
