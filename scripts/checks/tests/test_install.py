"""Packages are installed in their recorded versions, and by one test at a time."""

import fcntl
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))
import install


class Lock(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in ["requirements.txt", "requirements.lock", "package.json", "package-lock.json", ".npmrc"]:
            (self.folder / name).touch()
        self.enterContext(mock.patch("install.CACHE", self.folder))
        self.enterContext(mock.patch("builtins.print"))
        self.commands = self.enterContext(mock.patch("subprocess.run", side_effect=self.run_installer))

    def run_installer(self, *_arguments: object, **_options: object) -> None:
        [path] = self.folder.glob("clients/*.lock")
        with path.open() as lock, self.assertRaises(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        path.with_suffix("").mkdir(exist_ok=True)

    def test_python_packages_are_installed_once_under_the_lock(self) -> None:
        for _ in range(2):
            install.install_python(self.folder / "requirements.txt")
        self.assertEqual([call.args[0][2] for call in self.commands.call_args_list], ["venv", "pip"])

    def test_python_packages_get_the_recorded_versions(self) -> None:
        install.install_python(self.folder / "requirements.txt")
        self.assertEqual(self.commands.call_args.args[0][-2:], ["-c", self.folder / "requirements.lock"])

    def test_requirements_without_recorded_versions_are_refused(self) -> None:
        (self.folder / "requirements.lock").unlink()
        with self.assertRaisesRegex(SystemExit, "run scripts/lock-python"):
            install.install_python(self.folder / "requirements.txt")
        self.commands.assert_not_called()

    def test_node_packages_are_installed_once_under_the_lock(self) -> None:
        for _ in range(2):
            install.install_node(self.folder)
        self.commands.assert_called_once()
