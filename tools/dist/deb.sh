#!/usr/bin/env bash
# Makes the Debian package of a tree from tree.sh: tools/dist/deb.sh TREE VERSION OUT. DEBFULLNAME and DEBEMAIL name its maintainer,
# by default the author of the last commit.
set -euo pipefail
tree=$1 version=$2 out=$3
cd "$(dirname "$0")/../.."
maintainer="${DEBFULLNAME:-$(git log -1 --format=%an)} <${DEBEMAIL:-$(git log -1 --format=%ae)}>"
debian=$PWD/deploy/debian
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# dpkg's tools expect the layout of a source package.
cd "$work"
root=debian/roomkeeper
mkdir -p $root/{DEBIAN,etc/roomkeeper,lib}
sed "s|@MAINTAINER@|$maintainer|" "$debian/control" >debian/control
printf 'roomkeeper (%s) unstable; urgency=medium\n\n  * Release %s.\n\n -- %s  %s\n' \
    "$version" "$version" "$maintainer" "$(date -uR -d "@$SOURCE_DATE_EPOCH")" >debian/changelog

cp -R "$tree" $root/usr
# Debian 12's tools look for units only below /lib.
mv $root/usr/lib/systemd $root/lib
sed -i 's|/usr/local/bin/|/usr/bin/|' $root/lib/systemd/system/roomkeeper.service
mv $root/usr/share/zsh/{site-functions,vendor-completions}
rm $root/usr/share/doc/roomkeeper/LICENSE
install -m 644 "$debian/copyright" $root/usr/share/doc/roomkeeper
gzip -9n <debian/changelog >$root/usr/share/doc/roomkeeper/changelog.gz
install -D -m 644 "$debian/lintian-overrides" $root/usr/share/lintian/overrides/roomkeeper
install -m 755 "$debian"/{postinst,prerm,postrm} $root/DEBIAN

(cd $root && find lib usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum) >$root/DEBIAN/md5sums
dpkg-shlibdeps $root/usr/bin/roomkeeper
dpkg-gencontrol -P$root
dpkg-deb --root-owner-group --build $root "$out" >/dev/null
