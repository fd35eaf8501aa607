"""Runs programs in another root directory, which is read-only.  They share the caller's network.  It needs root."""
import subprocess
from pathlib import Path

from processes import PATIENCE_S

# Its arguments are the root, the user, the working directory, pairs of a folder and its mount point, `--`, and the command.
ENTER = """
root=$0 user=$1 directory=$2
shift 2
mount --bind -o ro "$root" "$root"
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
while [ "$1" != -- ]; do mount --bind "$1" "$root$2"; shift 2; done
shift
exec unshare --root "$root" --wd "$directory" --setuid "$user" --setgid "$user" /usr/bin/env -i "$@"
"""


class Root:
    def __init__(self, path: Path, user: int, directory: str, env: dict[str, str], mounts: dict[str, Path]) -> None:
        """`mounts` has the folder of this machine for each mount point."""
        self.path, self.user, self.directory, self.env, self.mounts = path, user, directory, env, mounts

    def extend(self, env: dict[str, str] | None = None, mounts: dict[str, Path] | None = None) -> "Root":
        return Root(self.path, self.user, self.directory, self.env | (env or {}), self.mounts | (mounts or {}))

    def build_command(self, *command: str | Path) -> list[str | Path]:
        """The process that it starts becomes the program.  Its mounts end with it."""
        pairs = [word for point, folder in self.mounts.items() for word in (str(folder), point)]
        return ["unshare", "--mount", "--propagation", "private", "sh", "-ec", ENTER, self.path, str(self.user), self.directory,
                *pairs, "--", *(f"{name}={value}" for name, value in self.env.items()), *command]

    def run(self, *command: str | Path) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.build_command(*command), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False, timeout=2 * PATIENCE_S)

    def check(self, *command: str | Path) -> str:
        done = self.run(*command)
        assert done.returncode == 0, f"{command}: {done.stdout}"
        return done.stdout
