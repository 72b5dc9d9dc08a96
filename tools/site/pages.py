#!/usr/bin/env python3
"""Writes mdBook's input to a folder: tools/site/pages.py FOLDER.

The navigation follows the headings and links of docs/README.md. The site has no repository to link to, so every file or folder
that a page links to becomes a page too: Markdown below `repository`, and other text below `source`, which the search leaves out.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from urllib.parse import quote, unquote

REPOSITORY = Path(__file__).resolve().parents[2]
DOCS = Path("docs")
CONTENTS = DOCS / "README.md"
PICTURES = {".gif", ".ico", ".jpg", ".png", ".svg", ".webp"}
# Names that mdBook's highlighter lacks.
LANGUAGES = {"tsx": "ts", "mjs": "js", "jsonl": "json", "proto": "c"}

# Code is matched too, so that nothing in it is taken for a link.
SYNTAX = re.compile(
    r"""
      ^(?P<indent>[ ]*)(?P<fence>`{3,})(?P<language>\w*)(?:[ ]title="(?P<title>[^"]+)")?(?P<code>[^`\n]*\n.*?^[ ]*(?P=fence))$
    | (?P<ticks>`+)[^\n]+?(?P=ticks)
    | \]\((?![a-z]+:)(?P<path>[^\s)\#]+)(?P<anchor>\#[^\s)]*)?\)
    """,
    re.MULTILINE | re.DOTALL | re.VERBOSE,
)


def list_files() -> set[Path]:
    """Returns the files that git tracks or would add. The index also lists deleted files."""
    listed = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], text=True)
    return {Path(name) for name in listed.split("\0") if Path(name).is_file()}


def resolve(page: Path, link: str) -> Path:
    """Returns the file or folder that a page links to. A folder stands for its README, if it has one."""
    target = Path(os.path.normpath(page.parent / unquote(link)))
    readme = target / "README.md"
    return readme if readme.exists() else target


def is_copied(path: Path) -> bool:
    """Whether the site has the file unchanged: pictures, and the schemas and measurements beside the manual's pages."""
    return path.suffix in PICTURES or (path.parent == DOCS and path.is_file() and path.suffix != ".md")


def is_prose(path: Path) -> bool:
    return path.suffix == ".md" or (path.is_dir() and any(path.glob("*.md")))


def site_path(path: Path) -> Path:
    # Web servers hide names that begin with a dot.
    visible = Path(*(part.lstrip(".") for part in path.parts))
    if not is_prose(path) and not is_copied(path):
        return Path("source", f"{visible}.md")
    placed = visible.relative_to(DOCS) if path.is_relative_to(DOCS) else "repository" / visible
    if path.is_dir():
        return placed / "index.md"
    return placed.with_name("index.md") if path.name == "README.md" else placed


def title(path: Path) -> str:
    if path.suffix == ".md":
        heading = re.search(r"^# (.+)", path.read_text(), re.MULTILINE)
        return heading[1] if heading else sys.exit(f"{path}: the page has no title; begin it with `# Title`")
    return path.name.capitalize() if is_prose(path) else f"`{path}`"


class Book:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.files = list_files()
        self.written: set[Path] = set()
        self.errors: list[str] = []

    def files_in(self, folder: Path) -> list[Path]:
        return sorted(file for file in self.files if folder in file.parents)

    def add(self, path: Path) -> None:
        """Writes a file or folder, and everything that it links to."""
        if path in self.written:
            return
        self.written.add(path)
        destination = self.folder / site_path(path)
        destination.parent.mkdir(parents=True, exist_ok=True)
        if is_copied(path):
            shutil.copy(path, destination)
        elif path.is_dir():
            items = [f"- [{title(file)}]({self.link(path, file)})\n" for file in self.files_in(path)]
            destination.write_text(f"# {title(path)}\n\n{''.join(items)}")
        elif path.suffix == ".md":
            destination.write_text(SYNTAX.sub(lambda match: self.rewrite(path, match), path.read_text()))
        else:
            language = path.suffix.lstrip(".") or "text"
            fence = "`" * 10
            destination.write_text(f"# {title(path)}\n\n{fence}{LANGUAGES.get(language, language)}\n{path.read_text()}\n{fence}\n")

    def link(self, page: Path, target: Path) -> str:
        self.add(target)
        return quote(os.path.relpath(site_path(target), site_path(page).parent))

    def rewrite(self, page: Path, match: re.Match[str]) -> str:
        if match["fence"]:
            caption = f"{match['indent']}<p class=file-name>{match['title']}</p>\n\n" if match["title"] else ""
            language = LANGUAGES.get(match["language"], match["language"])
            return f"{caption}{match['indent']}{match['fence']}{language}{match['code']}"
        if not match["path"]:
            return match[0]
        target = resolve(page, match["path"])
        if target not in self.files and not self.files_in(target):
            self.errors.append(f"{page}: {match['path']} is not in the repository")
            return match[0]
        return f"]({self.link(page, target)}{match['anchor'] or ''})"


def entry(path: Path, depth: int = 0, name: str | None = None) -> str:
    return f"{'  ' * depth}- [{name or title(path)}](<{site_path(path)}>)"


def navigation(book: Book) -> list[str]:
    """Returns the lines of mdBook's SUMMARY.md. A page appears where docs/README.md first links to it."""
    lines = [entry(CONTENTS)]
    listed = {CONTENTS}
    for index, section in enumerate(re.split(r"^## ", CONTENTS.read_text(), flags=re.MULTILINE)):
        if index > 0:
            lines.append(f"\n# {section.splitlines()[0]}\n")
        for text, link in re.findall(r"\[([^\]]+)\]\(([^)#]+)", section):
            target = resolve(CONTENTS, link)
            if target in listed or target not in book.written or not is_prose(target):
                continue
            children = [page for page in book.files_in(target) if is_prose(page) and page not in listed]
            listed.update([target, *children])
            # The title of a package's README is the package's name, which says less than the link.
            lines.append(entry(target, name=None if target.is_relative_to(DOCS) else text))
            lines += [entry(page, depth=1) for page in children]
        if index == 0:
            lines.append("- [SDK references](references.md)")

    unlisted = [page for page in book.files_in(DOCS) if is_prose(page) and page not in listed]
    book.errors += [f"{page}: the page is missing from the navigation; link to it in {CONTENTS}" for page in unlisted]

    others = sorted(path for path in book.written - listed if not is_copied(path))
    lines += ["\n# From the repository\n", "- [Other pages]()"]
    lines += [entry(path, depth=1) for path in others if is_prose(path)]
    lines.append("- [Source files]()")
    lines += [entry(path, depth=1) for path in others if not is_prose(path)]
    return lines


def main() -> None:
    folder = Path(sys.argv[1]).resolve()
    os.chdir(REPOSITORY)
    book = Book(folder)
    book.add(CONTENTS)
    shutil.copy("tools/site/references.markdown", folder / "references.md")
    (folder / "SUMMARY.md").write_text("\n".join(["# Summary\n", *navigation(book), ""]))
    if book.errors:
        sys.exit("\n".join(book.errors))


if __name__ == "__main__":
    main()
