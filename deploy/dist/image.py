"""The container image: the archive in /opt/assent, the demonstrations, and three packages of this Debian release.

The file is an OCI image layout in a tar archive, and has Docker's manifest.json too.  It is written here, because the tools
for such layouts drop the health check, which only Docker's configuration has.  It needs neither root nor a daemon."""
import hashlib
import json
import shutil
import time
from pathlib import Path
from typing import Any

from archive import SOURCES, Archive, add_program, get_architecture, pack_folder, run

PACKAGES = "libc6", "busybox", "ca-certificates"
USER_ID = 900  # among the system's own users, and the same in every image: volumes belong to it
MEDIA_TYPE = "application/vnd.oci.image."


def write_file(root: Path, name: str, text: str) -> None:
    (root / name).parent.mkdir(parents=True, exist_ok=True)
    (root / name).write_text(text, encoding="utf-8")


def unpack_packages(work: Path, root: Path) -> None:
    """Scanners read the versions from status.d, as in other images without a package manager."""
    for name in "bin", "sbin", "lib", "lib64":
        (root / "usr" / name).mkdir(parents=True)
        (root / name).symlink_to(f"usr/{name}")
    run("apt-get", "-qq", "-o", "APT::Sandbox::User=root", "download", *PACKAGES, cwd=work)
    for name in PACKAGES:
        package = next(work.glob(f"{name}_*.deb"))
        run("bash", "-o", "pipefail", "-c", 'dpkg-deb --fsys-tarfile "$0" | tar -x --keep-directory-symlink', package, cwd=root)
        write_file(root, f"var/lib/dpkg/status.d/{name}", run("dpkg-deb", "--field", package))


def configure_system(root: Path) -> None:
    """Does what the packages' scripts and Debian's base system would."""
    for applet in run(root / "usr/bin/busybox", "--list").split():
        if not (root / "usr/bin" / applet).exists():
            (root / "usr/bin" / applet).symlink_to("busybox")
    authorities = sorted(root.glob("usr/share/ca-certificates/mozilla/*.crt"))
    write_file(root, "etc/ssl/certs/ca-certificates.crt", "".join(f"{file.read_text().strip()}\n" for file in authorities))
    write_file(root, "etc/os-release", Path("/etc/os-release").read_text(encoding="utf-8"))
    write_file(root, "etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n")
    write_file(root, "etc/passwd", f"root:x:0:0::/:/bin/sh\nassent:x:{USER_ID}:{USER_ID}::/var/lib/assent:/bin/false\n")
    write_file(root, "etc/group", f"root:x:0:\nassent:x:{USER_ID}:\n")
    write_file(root, "etc/hosts", "127.0.0.1 localhost\n::1 localhost\n")
    for name in "dev", "proc", "sys", "run":
        (root / name).mkdir(exist_ok=True)


def add_assent(archive: Archive, root: Path) -> None:
    tree = root / "opt/assent"
    shutil.copytree(archive.tree, tree)
    add_program(archive.build / "client/demo/assent-demo", tree)
    for program in tree.glob("bin/*"):
        (root / "usr/bin" / program.name).symlink_to(f"../../opt/assent/bin/{program.name}")
    write_file(root, "etc/assent/assent.yaml", (SOURCES / "deploy/container.yaml").read_text(encoding="utf-8"))


def pack_layer(root: Path, layer: Path) -> None:
    pack_folder(root, layer, *sorted(entry.name for entry in root.iterdir()))
    for name, owner, mode in ("var/lib/assent", USER_ID, "750"), ("tmp", 0, "1777"):
        (root / name).mkdir()
        run("tar", "--append", "--file", layer, "--directory", root, "--numeric-owner", f"--owner={owner}", f"--group={owner}",
            f"--mode={mode}", name)


def compute_digest(file: Path) -> str:
    with file.open("rb") as content:
        return f"sha256:{hashlib.file_digest(content, 'sha256').hexdigest()}"


def get_blob_path(descriptor: dict[str, Any]) -> str:
    return f"blobs/{descriptor['digest'].replace(':', '/')}"


def move_blob(layout: Path, file: Path, kind: str) -> dict[str, Any]:
    """Returns its descriptor."""
    descriptor = {"mediaType": MEDIA_TYPE + kind, "digest": compute_digest(file), "size": file.stat().st_size}
    (layout / "blobs/sha256").mkdir(parents=True, exist_ok=True)
    file.rename(layout / get_blob_path(descriptor))
    return descriptor


def write_blob(layout: Path, value: object, kind: str) -> dict[str, Any]:
    write_file(layout, "new", json.dumps(value))
    return move_blob(layout, layout / "new", kind)


def qualify_name(name: str) -> str:
    """As containerd stores it."""
    host, slash, _ = name.partition("/")
    if not slash:
        return f"docker.io/library/{name}"
    return name if "." in host or ":" in host or host == "localhost" else f"docker.io/{name}"


def write_layout(layout: Path, tar: Path, name: str, version: str) -> None:
    platform = {"architecture": get_architecture(), "os": "linux"}
    created, content_digest = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()), compute_digest(tar)
    run("pigz", "-n", "-3", tar)
    layer = move_blob(layout, Path(f"{tar}.gz"), "layer.v1.tar+gzip")
    settings = json.loads((SOURCES / "deploy/dist/image.json").read_text(encoding="utf-8"))
    config = write_blob(layout, {
        **platform, "created": created, "config": {**settings, "Labels": {"org.opencontainers.image.version": version}},
        "rootfs": {"type": "layers", "diff_ids": [content_digest]}, "history": [{"created": created, "created_by": "make dist"}],
    }, "config.v1+json")
    manifest = write_blob(layout, {"schemaVersion": 2, "mediaType": f"{MEDIA_TYPE}manifest.v1+json", "config": config,
                                   "layers": [layer]}, "manifest.v1+json")
    reference = f"{qualify_name(name)}:{version}"
    names = {"io.containerd.image.name": reference, "org.opencontainers.image.ref.name": version}
    write_file(layout, "oci-layout", json.dumps({"imageLayoutVersion": "1.0.0"}))
    write_file(layout, "index.json", json.dumps({"schemaVersion": 2, "mediaType": f"{MEDIA_TYPE}index.v1+json",
                                                 "manifests": [{**manifest, "platform": platform, "annotations": names}]}))
    write_file(layout, "manifest.json", json.dumps([{"Config": get_blob_path(config), "RepoTags": [f"{name}:{version}"],
                                                     "Layers": [get_blob_path(layer)]}]))


def create_image(archive: Archive, work: Path, out: Path, name: str) -> None:
    root, layout = work / "root", work / "layout"
    unpack_packages(work, root)
    configure_system(root)
    add_assent(archive, root)
    pack_layer(root, work / "layer.tar")
    write_layout(layout, work / "layer.tar", name, archive.version)
    pack_folder(layout, out / f"assent-image-{archive.version}-{get_architecture()}.tar",
                *sorted(entry.name for entry in layout.iterdir()))
