"""Searches the messages of the trial `search` with SQLite's FTS5, and prints the figures as JSON.

Usage: fts5.py FOLDER MESSAGES WORD…; the file `lines` in FOLDER has the text.
"""

import json
import sqlite3
import sys
import time
from itertools import cycle, islice
from pathlib import Path
from statistics import median

REPEATS = 11
FIRST_PAGE = "SELECT rowid, text, snippet(search, 0, '[', ']', '…', 64) FROM search WHERE search MATCH ? ORDER BY rowid DESC LIMIT 20"


def first_page(database: sqlite3.Connection, word: str) -> dict[str, float]:
    millis: list[float] = []
    for _ in range(REPEATS):
        began = time.perf_counter()
        hits = database.execute(FIRST_PAGE, [f'"{word}"']).fetchall()
        millis.append((time.perf_counter() - began) * 1e3)
    return {"millis": median(millis), "hits": len(hits)}


def main() -> None:
    folder, messages, *words = sys.argv[1:]
    lines = Path(folder, "lines").read_text().split("\n")
    file = Path(folder, "messages.db")
    database = sqlite3.connect(file)
    with database:
        database.execute("CREATE TABLE messages (text)")
        database.executemany("INSERT INTO messages VALUES (?)", zip(islice(cycle(lines), int(messages))))
    size = file.stat().st_size
    began = time.process_time()
    with database:
        database.execute("CREATE VIRTUAL TABLE search USING fts5(text, content=messages, tokenize=trigram)")
        database.execute("INSERT INTO search(search) VALUES ('rebuild')")
    index = {"index_seconds": time.process_time() - began, "index_bytes": file.stat().st_size - size}
    print(json.dumps({**index, "pages": [first_page(database, word) for word in words]}))


if __name__ == "__main__":
    main()
