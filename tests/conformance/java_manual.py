"""The Java and Kotlin examples of the manual.

As a program, it writes their sources to a folder, and prints the path in a Maven repository of the
jar that the README's dependency names.
"""

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent.parent
PAGES = (ROOT / "adapters/clients/java/README.md", *sorted(ROOT.glob("docs/guides/*.md")))
# The examples that are not whole classes run one after another, with one client.
FRAGMENTS = """import java.time.*;
import java.util.*;
import tenure.*;

public class Fragments {
    public static void main(String[] arguments) throws InterruptedException {
        try (Client client = Client.create()) { %s }
    }
}
"""


def _blocks(language: str) -> list[str]:
    return re.findall(f"```{language}\n(.*?)```", "".join(map(Path.read_text, PAGES)), re.S)


def sources() -> dict[str, str]:
    """The text of each file."""
    [kotlin] = _blocks("kotlin")
    files = {"Deploy.kt": kotlin}
    fragments = ""
    for block in _blocks("java"):
        if name := re.search(r"^public class (\w+)", block, re.M):
            files[f"{name[1]}.java"] = block
        else:
            fragments += f"{{\n{block}}}\n"
    return files | {"Fragments.java": FRAGMENTS % fragments}


if __name__ == "__main__":
    for file, text in sources().items():
        Path(sys.argv[1], file).write_text(text)
    [dependency] = _blocks("xml")
    group, artifact, version = re.findall(r">([^<\s]+)</", dependency)
    print(f"{group}/{artifact}/{version}/{artifact}-{version}.jar")
