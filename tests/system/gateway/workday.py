"""Makes a seeded plan of calls for the servers `files`, `git`, `db` and `mongo`.

Each agent has its own repository and tables. The plan draws from few values, so many calls occur again, and some edits
and inserts fail.
"""

import json
import random
from dataclasses import dataclass
from pathlib import Path

from support.client import Json

AGENTS = ["ada", "bob"]
FILES = ["a.env", "b.env"]
# Stands for the folder of a workplace, in arguments and answers.
FOLDER = "<folder>"


@dataclass
class Call:
    agent: str
    server: str
    tool: str
    arguments: Json

    def arguments_in(self, folder: Path) -> Json:
        return dict(json.loads(json.dumps(self.arguments).replace(FOLDER, str(folder))))


@dataclass
class Round:
    """The agents ask for all writes without waiting. They read once those have ended."""

    writes: list[Call]
    reads: list[Call]


@dataclass
class Planner:
    agent: str
    chance: random.Random
    has_mongodb: bool

    def file(self, tool: str, name: str, **arguments: object) -> Call:
        return Call(self.agent, "files", tool, {"path": f"{FOLDER}/{self.agent}/{name}", **arguments})

    def git(self, tool: str, **arguments: object) -> Call:
        return Call(self.agent, "git", tool, {"repo_path": f"{FOLDER}/{self.agent}", **arguments})

    def sql(self, statement: str) -> Call:
        return Call(self.agent, "db", "execute_sql", {"sql": statement.replace("@", f"{self.agent}_")})

    def mongo(self, tool: str, **arguments: object) -> Call:
        place = {"connectionId": "preconfigured", "database": self.agent, "collection": "tickets"}
        return Call(self.agent, "mongo", tool, {**place, **arguments})

    def tickets(self) -> list[Call]:
        """The oldest ticket is the least urgent one. The two indexes differ only in the order of their keys."""
        numbers = self.chance.sample(range(6), 3)
        documents = [{"_id": number, "priority": number, "created": number / 4, "é": [number]} for number in numbers]
        orders = [{"priority": -1, "created": 1}, {"created": 1, "priority": -1}]
        indexes = [self.mongo("create-index", definition=[{"type": "classic", "keys": keys}]) for keys in orders]
        return [self.mongo("insert-many", documents=documents), *indexes]

    def commit(self) -> list[Call]:
        content = f"DEBUG={self.chance.randrange(100)}\nimage: postgres:16\n"
        write = self.file("write_file", self.chance.choice(FILES), content=content)
        return [write, self.git("git_add", files=["."]), self.git("git_commit", message="Save")]

    def toggle(self) -> list[Call]:
        name = self.chance.choice(FILES)
        return [self.file("write_file", name, content=f"DEBUG={value}\n") for value in (0, 1, 0)]

    def edit(self) -> list[Call]:
        name = self.chance.choice(FILES)
        old_texts = self.chance.sample(["absent", "DEBUG="], 2)
        return [self.file("edit_file", name, edits=[{"oldText": old, "newText": "DEBUG=1"}]) for old in old_texts]

    def archive(self) -> list[Call]:
        move = [self.sql("INSERT INTO @archive SELECT * FROM @orders"), self.sql("DELETE FROM @orders")]
        return [*move, self.insert()]

    def insert(self) -> Call:
        return self.sql(f"INSERT INTO @orders VALUES ({self.chance.randrange(2)}, 10)")

    def double(self) -> list[Call]:
        update = self.sql("UPDATE @orders SET amount = amount * 2 RETURNING id, amount")
        return self.chance.sample([update, update, self.insert()], 3)

    def jobs(self, count: int) -> list[list[Call]]:
        """Each kind occurs once before any occurs again."""
        kinds = [self.commit, self.toggle, self.edit, self.archive, self.double]
        kinds += [self.tickets] if self.has_mongodb else []
        jobs: list[list[Call]] = []
        while len(jobs) < count:
            jobs += [kind() for kind in self.chance.sample(kinds, len(kinds))]
        return jobs[:count]

    def reads(self) -> list[Call]:
        files = [self.file("read_text_file", name) for name in [*FILES, "absent"]]
        most_urgent = self.mongo("find", sort={"priority": -1, "created": 1}, limit=2)
        tickets = [most_urgent, self.mongo("collection-indexes")] if self.has_mongodb else []
        return [*files, self.git("git_status"), self.git("git_diff_unstaged"), *tickets]


def plan(seed: int, rounds: int, *, has_mongodb: bool) -> list[Round]:
    chance = random.Random(seed)
    planners = [Planner(agent, chance, has_mongodb) for agent in AGENTS]
    jobs = [planner.jobs(2 * rounds) for planner in planners]
    planned = []
    for _ in range(rounds):
        queues = [own.pop() + own.pop() for own in jobs]
        writes = []
        while queues := [queue for queue in queues if queue]:
            writes.append(chance.choice(queues).pop(0))
        planned.append(Round(writes, [call for planner in planners for call in planner.reads()]))
    return planned
