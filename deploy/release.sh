#!/usr/bin/env bash
# Makes the files of a release for this machine's architecture in DIR: static programs with man pages, completions and units as a
# tarball and as a Debian package, and lists of what the programs are made of. Then it installs and purges the Debian package in a root
# of its own. npm packages and crates are made by deploy/packages.sh.
#
#   bash deploy/release.sh DIR
#
# PROGRAMS is a folder with static programs that are built already.
set -euo pipefail
mkdir -p "${1:?usage: bash deploy/release.sh DIR}"
folder=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."

version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
arch=$(dpkg --print-architecture)
name=easypeers-$version-linux-$arch
scratch=$(mktemp -d)
root=()
[ "$(id -u)" -eq 0 ] || root=(sudo)
trap '"${root[@]}" rm -rf "$scratch"' EXIT
rm -f "$folder"/*

programs=${PROGRAMS:-}
if [ -z "$programs" ]; then
  programs=${CARGO_TARGET_DIR:-target}/static-programs
  deploy/build-static.sh "$programs" "$arch"
fi

# The Debian package's root. The tarball has the same files.
package=$scratch/package
install -Dm 755 -t "$package/usr/bin" "$programs/tracker" "$programs/peer"
tracker=$package/usr/bin/tracker
peer=$package/usr/bin/peer
strip --strip-debug "$tracker" "$peer"
# Which sources they are made of, and that they start.
for program in "$tracker" "$peer"; do "$program" --version | grep -F "$version ("; done

share=$package/usr/share
put() { # FILE: what is read, in folders that are made
  mkdir -p "$(dirname "$1")"
  cat >"$1"
}
"$tracker" man | gzip -9n | put "$share/man/man1/tracker.1.gz"
"$peer" --man | gzip -9n | put "$share/man/man1/peer.1.gz"
complete() { # SHELL BEFORE AFTER: where the shell looks for the completions of a command, before and after its name
  "$tracker" completions "$1" | put "$share/$2tracker$3"
  "$peer" --completions "$1" | put "$share/$2peer$3"
}
complete bash bash-completion/completions/ ''
complete zsh zsh/vendor-completions/_ ''
complete fish fish/vendor_completions.d/ .fish
install -Dm 644 -t "$package/usr/lib/systemd/system" deploy/systemd/*
install -Dm 644 LICENSE "$share/doc/easypeers/copyright"
"$tracker" example-config | put "$package/etc/easypeers/tracker.toml"

mkdir "$scratch/$name"
cp -r "$package/usr" "$package/etc" "$scratch/$name/"
tar --create --gzip --sort=name --owner=0 --group=0 --numeric-owner --file "$folder/$name.tar.gz" --directory "$scratch" "$name"
# `cargo binstall` looks for each program where its manifest says.
for program in tracker peer; do
  place=$(sed -n "s/^bin-dir = \"\(.*-$arch\/.*\)\"/\1/p" "$program/Cargo.toml" | sed "s/{ version }/$version/; s/{ bin }/$program/")
  tar --list --file "$folder/$name.tar.gz" "${place:?$program/Cargo.toml has no bin-dir for $arch}"
done

mkdir "$package/DEBIAN"
install -m 755 -t "$package/DEBIAN" deploy/debian/*
echo /etc/easypeers/tracker.toml >"$package/DEBIAN/conffiles"
cat >"$package/DEBIAN/control" <<END
Package: easypeers
Version: $version
Architecture: $arch
Maintainer: The Easypeers maintainers
Installed-Size: $(du --summarize --apparent-size --block-size=1K "$package" | cut -f 1)
Section: net
Priority: optional
Description: WebTorrent tracker and peer-to-peer mesh over WebRTC
 The tracker introduces browsers and native peers to each other and serves a
 demo page. The peer is a chat and a tool for pipes. Both are static programs.
END
deb=$folder/easypeers_${version}_$arch.deb
dpkg-deb --build --root-owner-group "$package" "$deb"

# A root with nothing but a shell for the package's scripts, and the devices from which static programs read random numbers.
bare=$scratch/root
mkdir -p "$bare"/{bin,dev,var/lib/dpkg/{info,updates}}
"${root[@]}" mknod -m 666 "$bare/dev/random" c 1 8
"${root[@]}" mknod -m 666 "$bare/dev/urandom" c 1 9
busybox=$(command -v busybox) || { echo 'this needs the package busybox-static' >&2; exit 1; }
cp "$busybox" "$bare/bin/"
for command in sh rm; do ln -s busybox "$bare/bin/$command"; done
touch "$bare/var/lib/dpkg/status"
files() { (cd "$bare" && "${root[@]}" find . -path ./var/lib/dpkg -prune -o -print | sort); }
files >"$scratch/before"
"${root[@]}" dpkg --root="$bare" --install "$deb"
"${root[@]}" chroot "$bare" /usr/bin/tracker --config /etc/easypeers/tracker.toml check-config >/dev/null
"${root[@]}" dpkg --root="$bare" --purge easypeers
files | diff "$scratch/before" - || {
  echo 'the Debian package leaves these behind' >&2
  exit 1
}

for program in tracker peer; do
  node deploy/components.mjs "$program" "$(uname -m)-unknown-linux-gnu" >"$folder/$program-$version-linux-$arch.cdx.json"
done

# The files of all architectures go into one release, which takes each name once.
if find "$folder" -type f ! -name "*$arch*" | grep .; then
  echo "the names of these files must contain $arch" >&2
  exit 1
fi

(cd "$folder" && sha256sum -- * >"$scratch/sums" && mv "$scratch/sums" SHA256SUMS)
ls -l "$folder"
