package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"millrace/diskio"
)

// Level is the severity of a finding.
type Level string

// The levels, from least to most severe.
const (
	OK      Level = "ok"
	Note    Level = "note"    // The broker is slower or has less capacity than it could.
	Warning Level = "warning" // The problem will hurt under load.
	Serious Level = "serious" // The broker cannot run, or cannot run safely.
)

// Finding is the result of one check.
type Finding struct {
	Check string `json:"check"`
	// Directory is the data directory that the finding concerns. It is empty if the finding concerns all of them, or if there
	// is only one.
	Directory string `json:"directory,omitempty"`
	Level     Level  `json:"level"`
	Found     string `json:"found"`
	Says      string `json:"says,omitempty"`   // The consequence; usually empty at level OK.
	Repair    string `json:"repair,omitempty"` // The command or action that fixes the problem.
}

// Check runs every check. The order is fixed.
func Check(h Host) []Finding {
	found := []Finding{kernel(h), ioUring(h), checksums(h)}
	for i := range h.Directories {
		d := &h.Directories[i]
		of := []Finding{dataDirectory(d), fileSystem(d), appends(h, d), space(d), inodes(d)}
		if len(h.Directories) > 1 {
			of = append(of, disk(d, h.Directories[:i]))
			for j := range of {
				of[j].Directory = d.Path
			}
		}
		found = append(found, of...)
	}
	found = append(found,
		openFiles(h), lockedMemory(h), mapCount(h), hugePages(h), dirty(h), swap(h), clock(h), clockSource(h), pageCache(h))
	if h.InContainer {
		inContainer(h, found)
	}
	return found
}

// disk checks whether d shares its file system with one of the directories listed before it.
func disk(d *Directory, before []Directory) Finding {
	f := Finding{Check: "disk of its own", Level: OK, Found: d.Probe.Point}
	i := slices.IndexFunc(before, func(o Directory) bool { return o.Device == d.Device })
	if i >= 0 {
		f.Level, f.Found = Note, "the file system of "+before[i].Path
		f.Says = "two directories on one disk fail together, are no faster than one, and count its free space twice"
		f.Repair = "mount a separate disk on " + d.Path + ", or name only one of them in --data-dir (log.dirs)"
	}
	return f
}

// kernelMinimum is the oldest Linux version that has all the io_uring opcodes that the broker uses. Cachestat needs a newer
// one, but is optional.
var kernelMinimum = [2]int{5, 10}

func kernel(h Host) Finding {
	f := Finding{Check: "kernel", Level: OK, Found: h.Kernel}
	major, minor, ok := kernelVersion(h.Kernel)
	switch {
	case !ok:
		f.Level, f.Says = Note, "the version cannot be determined"
	case major < kernelMinimum[0] || major == kernelMinimum[0] && minor < kernelMinimum[1]:
		f.Level = Warning
		f.Says = fmt.Sprintf("older than %d.%d: the broker falls back to plain system calls", kernelMinimum[0], kernelMinimum[1])
		f.Repair = "install a kernel of version 5.10 or later, best 6.5 or later, and reboot"
	case !h.Directories[0].Probe.Cachestat && !h.Directories[0].Probe.CachestatRefused && h.Directories[0].Probe.Err == nil:
		f.Level = Note
		f.Says = "no cachestat (Linux 6.5): checking whether data is in the page cache costs more"
		f.Repair = "install a kernel of version 6.5 or later and reboot"
		if h.InContainer && (major > 6 || major == 6 && minor >= 5) { // Engines answer ENOSYS for calls that their profile lacks.
			f.Repair = "allow cachestat in the seccomp profile, or upgrade the container engine"
		}
	}
	return f
}

// kernelVersion parses a release string such as "6.18.4-arch".
func kernelVersion(release string) (major, minor int, ok bool) {
	parts := strings.SplitN(release, ".", 3)
	if len(parts) < 2 {
		return 0, 0, false
	}
	major, err := strconv.Atoi(parts[0])
	if err != nil {
		return 0, 0, false
	}
	digits := strings.IndexFunc(parts[1], func(r rune) bool { return r < '0' || r > '9' })
	if digits < 0 {
		digits = len(parts[1])
	}
	minor, err = strconv.Atoi(parts[1][:digits])
	return major, minor, err == nil
}

func ioUring(h Host) Finding {
	f := Finding{Check: "io_uring", Level: OK, Found: "available"}
	if p := h.Directories[0].Probe; !p.Uring {
		f.Level, f.Found = Warning, "refused"
		f.Says = p.UringReason + "; the broker uses plain system calls, and fsyncs of many files take two to four times as long"
		f.Repair = p.UringRemedy
	}
	return f
}

func checksums(h Host) Finding {
	f := Finding{Check: "checksums", Level: OK, Found: "vector (AVX2, VPCLMULQDQ)"}
	switch {
	case h.WideCRC:
	case h.RecordKernels:
		f.Found = "vector (AVX2, PCLMULQDQ)"
	default:
		f.Level, f.Found = Note, "portable"
		f.Says = "the vector kernels need amd64 with AVX2; without them produce and catch-up fetches take more CPU"
		f.Repair = "on amd64, pass the host's CPU model to the virtual machine and remove cpu.* from GODEBUG"
	}
	return f
}

func pageCache(h Host) Finding {
	f := Finding{Check: "page cache queries", Level: OK, Found: "available"}
	p := &h.Directories[0].Probe
	if calls, effect := p.ResidencyFault(); calls != "" {
		f.Level, f.Found, f.Says, f.Repair = Note, calls+" refused", effect, diskio.ResidencyRemedy
		if p.MincoreRefused {
			f.Level = Warning
		}
	}
	return f
}

func dataDirectory(d *Directory) Finding {
	f := Finding{Check: "data directory", Level: OK, Found: d.ProbedDir}
	switch {
	case d.Obstacle != "":
		f.Level, f.Found = Serious, d.Obstacle+" is not a directory"
		f.Says = "the data directory cannot be " + d.Path
		f.Repair = "give --data-dir another path"
	case d.Path != "" && d.Path != d.ProbedDir:
		f.Level, f.Found = Note, d.Path+" is missing"
		f.Says = "serve creates it at its first start; the file system checks apply to " + d.ProbedDir
		f.Repair = "check the path; if it is right, no action is needed"
	}
	return f
}

// Volatile file systems lose their data at a reboot. Foreign ones lack the fsync, locking or mmap behaviour that a log needs.
var (
	volatileSystems = []string{"tmpfs", "ramfs"}
	foreignSystems  = []string{"nfs", "nfs4", "cifs", "smb3", "fuse", "9p", "vboxsf", "overlay", "vfat", "exfat"}
)

const noWriteback = "the broker's steady writeback has no effect, so dirty pages reach the disk in bursts that delay producers"

func fileSystem(d *Directory) Finding {
	p := d.Probe
	found := fmt.Sprintf("%s on %s (%s), backend %s", p.FileSystem, p.Point, p.Options, p.Backend)
	f := Finding{Check: "file system", Level: OK, Found: found}
	switch kind := p.FileSystem; {
	case p.Err != nil:
		f.Level, f.Found = Serious, d.ProbedDir
		f.Says = "the data directory cannot be used: " + p.Err.Error()
		dir := cmp.Or(d.Path, p.Dir)
		f.Repair = fmt.Sprintf("mkdir -p %s && chown $(id -u):$(id -g) %s", dir, dir)
		if dir == "/" { // The default is the working directory, which is / for many services.
			f.Repair = "name the broker's data directory with --data-dir"
		}
	case slices.Contains(volatileSystems, kind):
		f.Level, f.Says = Warning, kind+" keeps its files in memory: all records are lost at a reboot"
		f.Repair = "set --data-dir to a directory on a disk (ext4 or XFS)"
	case slices.Contains(foreignSystems, kind) || strings.HasPrefix(kind, "fuse."):
		f.Level, f.Says = Warning, kind+" is unsuitable for a log: fsyncs, locks or mapped reads may be slow or missing"
		f.Repair = "set --data-dir to a directory on a local ext4 or XFS"
		if kind == "overlay" {
			f.Says += "; " + noWriteback
		}
	case hasOption(p.Options, "nobarrier") || hasOption(p.Options, "barrier=0"):
		f.Level, f.Says = Warning, "mounted without barriers: a power loss can lose records even after an fsync"
		f.Repair = "mount -o remount,barrier " + p.Point
	case hasOption(p.Options, "sync"):
		f.Level, f.Says = Warning, "mounted with sync: every write waits for the disk"
		f.Repair = "mount -o remount,async " + p.Point
	case kind == "zfs":
		f.Level, f.Says = Note, "on zfs, "+noWriteback
		f.Repair = "for even latency, use ext4 or XFS, which may lie on a zvol"
	case kind == "btrfs" && strings.Contains(p.Options, "compress") && !hasOption(p.Options, "compress=no"):
		f.Level, f.Says = Note, "btrfs does not compress preallocated files, so young records stay as they arrive"
		f.Repair = "let producers compress, and use compression.type=producer if every consumer has their codec"
	case d.NoAtimeRefused && !hasOption(p.Options, "noatime"):
		f.Level = Warning
		f.Says = "the files belong to another user, so a broker run as this one updates their access times; " +
			"if this disk hangs, that stops the whole broker"
		f.Repair = "run the broker as the files' owner, or: mount -o remount,noatime " + p.Point
	case !hasOption(p.Options, "noatime") && !hasOption(p.Options, "relatime") && !hasOption(p.Options, "lazytime"):
		f.Level, f.Says = Note, "each read may write an access time"
		f.Repair = "mount -o remount,noatime " + p.Point
	}
	return f
}

func hasOption(options, want string) bool { return slices.Contains(strings.Split(options, ","), want) }

func space(d *Directory) Finding {
	f := Finding{Check: "free space", Level: OK, Found: fmt.Sprintf("%s of %s", bytes(d.FreeBytes), bytes(d.TotalBytes))}
	switch {
	case d.TotalBytes == 0:
		f.Level, f.Found = Note, "unknown"
	case d.FreeBytes < 256<<20:
		f.Level, f.Says = Serious, "less than 256 MiB: writes will be refused soon"
		f.Repair = "du -xh --max-depth=2 " + d.Probe.Point + " | sort -h | tail"
	case d.FreeBytes < 4<<30, d.FreeBytes < d.TotalBytes/20:
		f.Level, f.Says = Warning, "less than 4 GiB or 5 %: one busy topic can fill it before retention deletes anything"
		f.Repair = "free space, or limit topics with retention.bytes"
	}
	return f
}

func inodes(d *Directory) Finding {
	f := Finding{Check: "free inodes", Level: OK, Found: fmt.Sprintf("%d of %d", d.FreeFiles, d.TotalFiles)}
	switch {
	case d.TotalFiles == 0:
		f.Found = "not limited"
	case d.FreeFiles < 20_000:
		f.Level, f.Says = Warning, "fewer than 20,000: segments of many partitions will not fit"
		f.Repair = "find what holds many small files: du --inodes -x " + d.Probe.Point + " | sort -n | tail"
	}
	return f
}

func openFiles(h Host) Finding {
	f := Finding{Check: "open files", Level: OK, Found: limits(h.OpenFiles, "")}
	const want = 65_536
	const service = "LimitNOFILE=1048576 in the service's unit, or ulimit -n 1048576 in its shell"
	// The Go runtime raises the soft limit to the hard limit at startup.
	switch highest := h.OpenFiles.Highest; {
	case highest < 4096:
		f.Level, f.Says, f.Repair = Serious, "too few for connections and segments: some will be refused", service
	case highest < want:
		f.Level, f.Says, f.Repair = Note, fmt.Sprintf("below %d: enough for a few thousand connections and partitions", want), service
	}
	return f
}

func lockedMemory(h Host) Finding {
	f := Finding{Check: "locked memory", Level: OK, Found: limits(h.LockedMemory, " bytes")}
	major, minor, ok := kernelVersion(h.Kernel)
	old := ok && (major < 5 || major == 5 && minor < 12)
	// Since Linux 5.12, io_uring's memory is charged to the memory cgroup; before that, to this limit.
	if h.LockedMemory.Current < 8<<20 && old {
		f.Level = Warning
		f.Says = "below 8 MiB: before Linux 5.12 io_uring takes its memory from this limit"
		f.Repair = "LimitMEMLOCK=64M in the service's unit, or ulimit -l 65536 in its shell"
	}
	return f
}

func mapCount(h Host) Finding {
	n, f := number(h, "vm.max_map_count", "/proc/sys/vm/max_map_count")
	if f.Level == OK && n < 65_530 {
		f.Level, f.Says = Warning, "below the usual 65,530: fewer segments can be mapped at once"
		f.Repair = "sysctl -w vm.max_map_count=262144"
	} else if f.Level == OK && n < 262_144 {
		f.Says = "enough: the broker keeps its segment mappings within this limit"
	}
	return f
}

func hugePages(h Host) Finding {
	text, err := h.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled")
	f := Finding{Check: "transparent huge pages", Level: OK, Found: selected(text)}
	if err != nil {
		f.Found = "not in this kernel"
	} else if f.Found == "always" {
		f.Level, f.Says = Note, "always: memory that is barely used grows to whole huge pages, and latency has spikes"
		f.Repair = "echo madvise > /sys/kernel/mm/transparent_hugepage/enabled"
	}
	return f
}

// selected returns the bracketed word of a text such as "always [madvise] never".
func selected(text string) string {
	_, rest, ok := strings.Cut(text, "[")
	word, _, closed := strings.Cut(rest, "]")
	if !ok || !closed {
		return text
	}
	return word
}

func dirty(h Host) Finding {
	ratio, f := number(h, "vm.dirty_ratio", "/proc/sys/vm/dirty_ratio")
	background, b := number(h, "", "/proc/sys/vm/dirty_background_ratio")
	if f.Level != OK || b.Level != OK {
		return f
	}
	f.Check, f.Found = "dirty ratios", fmt.Sprintf("vm.dirty_background_ratio %d, vm.dirty_ratio %d", background, ratio)
	switch {
	case ratio == 0 && background == 0:
		f.Says = "set in bytes (vm.dirty_bytes)"
	case ratio < 10:
		f.Level, f.Says = Warning, "the kernel throttles writers after only a few dirty pages"
		f.Repair = "sysctl -w vm.dirty_ratio=40 vm.dirty_background_ratio=5"
	case background >= ratio:
		f.Level, f.Says = Warning, "background writeback starts only once writers are already throttled"
		f.Repair = "sysctl -w vm.dirty_background_ratio=5 vm.dirty_ratio=40"
	}
	return f
}

func swap(h Host) Finding {
	n, f := number(h, "vm.swappiness", "/proc/sys/vm/swappiness")
	text, err := h.ReadFile("/proc/swaps")
	if err == nil && strings.Count(strings.TrimSpace(text), "\n") == 0 {
		f.Found += ", no swap"
		return f
	}
	if f.Level == OK && n > 30 {
		f.Level, f.Says = Note, "the broker's own memory may be swapped out to make room for records in the page cache"
		f.Repair = "sysctl -w vm.swappiness=1"
	}
	return f
}

func clock(h Host) Finding {
	f := Finding{Check: "clock", Level: OK, Found: h.Now.UTC().Format(time.RFC3339)}
	switch {
	case h.Now.Year() < 2026 || h.Now.Year() > 2100:
		f.Level = Serious
		f.Says = "the clock is wrong: timestamps, retention and expiry follow it"
		f.Repair = "timedatectl set-ntp true"
	case h.SynchronizedKnown && !h.Synchronized:
		f.Level, f.Says = Note, "not synchronized, as far as the kernel knows: timestamps drift from those of clients"
		f.Repair = "timedatectl set-ntp true"
	}
	return f
}

func clockSource(h Host) Finding {
	text, err := h.ReadFile("/sys/devices/system/clocksource/clocksource0/current_clocksource")
	f := Finding{Check: "clock source", Level: OK, Found: text}
	if err != nil {
		f.Found = "unknown"
	} else if slices.Contains([]string{"hpet", "acpi_pm", "jiffies"}, text) {
		f.Level, f.Says = Note, "with this source, reading the time is a slow system call"
		f.Repair = "echo tsc > /sys/devices/system/clocksource/clocksource0/current_clocksource, " +
			"if available_clocksource lists tsc"
	}
	return f
}

// number reads an integer kernel parameter from path. The finding has level Note if it cannot be read.
func number(h Host, check, path string) (int64, Finding) {
	f := Finding{Check: check, Level: OK}
	text, err := h.ReadFile(path)
	n := int64(0)
	if err == nil {
		n, err = strconv.ParseInt(text, 10, 64)
	}
	if err != nil {
		f.Level, f.Found, f.Says = Note, "unknown", err.Error()
		return 0, f
	}
	f.Found = text
	return n, f
}

func limits(l Limit, unit string) string {
	one := func(n uint64) string {
		if n == Infinity {
			return "unlimited"
		}
		return strconv.FormatUint(n, 10) + unit
	}
	if l.Current == l.Highest {
		return one(l.Current)
	}
	return one(l.Current) + ", at most " + one(l.Highest)
}

func bytes(n uint64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	value, unit := float64(n), 0
	for value >= 1024 && unit+1 < len(units) {
		value /= 1024
		unit++
	}
	return fmt.Sprintf("%.4g %s", value, units[unit])
}
