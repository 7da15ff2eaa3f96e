#!/bin/bash
# prepare.sh PACKAGE PROGRAMS OUT writes OUT/vmlinuz and OUT/initrd. The guest has Debian's kernel PACKAGE, busybox, and the directory
# PROGRAMS as /opt. It runs /opt/test with the arguments of init. Packages are unpacked under ~/.cache, and none is installed.
set -euo pipefail
package=$1 programs=$2 out=$3

# A metapackage stands for the newest kernel of its series.
newest=$(apt-cache depends "$package" | sed -n 's/^ *Depends: \(linux-image-.*\)/\1/p')
package=${newest:-$package}
cache=${XDG_CACHE_HOME:-$HOME/.cache}/millrace-kernels/$package

if [ ! -f "$cache/vmlinuz" ]; then
	(cd "$out" && apt-get download -qq "$package" busybox-static)
	tree=$out/packages
	for deb in "$out"/*.deb; do dpkg-deb -x "$deb" "$tree"; done
	[ -e "$tree/lib" ] || ln -s usr/lib "$tree/lib"
	release=$(ls "$tree/lib/modules")
	depmod -b "$tree" "$release"

	mkdir -p "$cache"/root/{bin,dev,modules,proc,sys,tmp}
	find "$tree" -path '*/bin/busybox' -exec cp {} "$cache/root/bin" \;
	# The numbers are the order of loading.
	modprobe -a -d "$tree" -S "$release" --show-depends virtio_pci virtio_blk crc32c_generic dm-mod ext4 xfs |
		awk '$1 == "insmod" && !seen[$2]++ { print 100 + NR, $2 }' |
		while read -r number module; do xz -dcf "$module" >"$cache/root/modules/$number.ko"; done
	cp "$tree/boot/vmlinuz-$release" "$cache/vmlinuz"
fi

cp -r "$cache/vmlinuz" "$cache/root" "$out"
cp -rL "$programs" "$out/root/opt"
install /dev/stdin "$out/root/init" <<'INIT'
#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t devtmpfs none /dev
mount -t proc none /proc
mount -t sysfs none /sys
mount -t cgroup2 none /sys/fs/cgroup
for module in /modules/*; do insmod "$module" 2>/dev/null; done
ip link set lo up
hostname localhost
echo "Linux $(uname -r)"
PATH=/bin MILLRACE_TEST_BINARY=/opt/millrace /opt/test "$@"
echo o >/proc/sysrq-trigger
sleep 60
INIT
(cd "$out/root" && find . | cpio --quiet -o -H newc -R 0:0) >"$out/initrd"
