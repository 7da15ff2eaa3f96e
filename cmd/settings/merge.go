package settings

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"millrace/internal/textfile"
	"millrace/meta/config"
)

const fileBytesMax = 16 << 20

// Flags holds the settings given on the command line. An empty field means that the flag was not given.
type Flags struct {
	ConfigFile string
	Set        []string // KEY=VALUE
	DataDir    string   // short for log.dirs
	Listen     string   // HOST:PORT, short for listeners
	Advertise  string   // HOST:PORT, short for advertised.listeners
	NodeID     string   // short for node.id
	MQTT       []string // short for millrace.mqtt.listeners

	Cluster       []string // lists of HOST:PORT, short for controller.quorum.bootstrap.servers
	PeerListen    string   // HOST:PORT, short for millrace.cluster.listen
	ClusterSecret string   // short for millrace.cluster.secret.file

	KafkaEnv  bool // read the variables of Kafka's container images
	Container bool // like KafkaEnv; also read their mounted file and apply the defaults of millrace's image
}

// Load merges all sources and parses the result. It reports all errors at once.
func Load(flags Flags, environ []string) (*config.Broker, error) {
	merged, err := Merge(flags, environ)
	if err != nil {
		return nil, err
	}
	return config.ParseBroker(merged)
}

// Merge reads all sources and returns the effective value and origin of each setting. The command line overrides MILLRACE_*,
// which overrides KAFKA_*, which overrides the file. Merge does not validate names or values.
func Merge(flags Flags, environ []string) (config.Settings, error) {
	var faults []error
	merged := config.Settings{}
	if flags.Container && flags.ConfigFile == "" {
		flags.ConfigFile = mountedFile("server.properties")
	}
	if flags.ConfigFile != "" {
		text, err := textfile.Read(flags.ConfigFile, fileBytesMax)
		if errors.Is(err, fs.ErrPermission) {
			err = fmt.Errorf("%w; give the broker's user access, but not all users if the file holds secrets "+
				"(for systemd see docs/security.md)", err)
		}
		if err != nil {
			return nil, fmt.Errorf("settings file: %w", err)
		}
		fromFile, err := parseFile(flags.ConfigFile, string(text))
		findBeside(flags.ConfigFile, fromFile)
		faults = append(faults, err, resolveFiles(fromFile))
		maps.Copy(merged, fromFile)
	}
	if flags.KafkaEnv || flags.Container {
		fromKafka, err := parseKafkaEnviron(environ, flags.Container)
		faults = append(faults, err)
		override(merged, fromKafka)
	} else {
		maps.Copy(merged, noticeKafkaEnviron(environ))
	}
	fromEnviron, err := parseEnviron(environ)
	faults = append(faults, err, resolveFiles(fromEnviron))
	override(merged, fromEnviron)
	faults = append(faults, checkListen(merged, flags.Listen))
	sole, _ := soleListener(merged)
	fromFlags, err := flags.parse(sole)
	if _, replaced := fromFlags["advertised.listeners"]; !replaced {
		moveAdvertised(merged, flags.Listen)
	}
	faults = append(faults, err, resolveFiles(fromFlags))
	override(merged, fromFlags)
	bindAdvertised(merged)
	if flags.Container {
		addContainerDefaults(merged)
	}
	if flags.KafkaEnv || flags.Container {
		faults = append(faults, checkKafkaEnviron(merged, environ))
	}
	faults = append(faults, resolveProviders(merged, environ), resolveOverrides(merged))
	if err := errors.Join(faults...); err != nil {
		return nil, err
	}
	return merged, nil
}

// override puts the settings of a source over those of lower precedence. Whoever names other data directories than a file or an
// environment for Kafka means all data, so its metadata.log.dir is superseded. That value stays, for a node that has its state there.
func override(merged, source config.Settings) {
	const metadataDir = "metadata.log.dir"
	dataDirs := func() config.Setting { return cmp.Or(merged["log.dirs"], merged["log.dir"]) }
	before := dataDirs()
	maps.Copy(merged, source)

	state, set := merged[metadataDir]
	_, together := source[metadataDir]
	deliberate := !state.Lenient || strings.HasPrefix(state.Origin, "environment "+environPrefix)
	if now := dataDirs(); set && !together && !deliberate && !slices.Equal(directorySet(now.Value), directorySet(before.Value)) {
		state.SupersededBy = now.Origin
		merged[metadataDir] = state
	}
}

// directorySet returns the directories of a list in one spelling and order.
func directorySet(list string) (dirs []string) {
	for dir := range strings.SplitSeq(list, ",") {
		if dir = strings.TrimSpace(dir); dir != "" {
			absolute, _ := filepath.Abs(dir) // It fails only without a working directory.
			dirs = append(dirs, cmp.Or(absolute, dir))
		}
	}
	slices.Sort(dirs)
	return dirs
}

// parse converts the flags to settings. An address without a listener name is assigned to the listener sole.
func (f *Flags) parse(sole string) (config.Settings, error) {
	var faults []error
	found := config.Settings{}
	put := func(name, value, origin string) {
		if before, ok := found[name]; ok {
			faults = append(faults, fmt.Errorf("%s is given twice, by %s and by %s", name, before.Origin, origin))
			return
		}
		found[name] = config.Setting{Value: value, Origin: origin}
	}
	short := func(name, value, flag string) {
		if value != "" {
			put(name, value, flag)
		}
	}
	short("log.dirs", f.DataDir, "--data-dir")
	short("node.id", f.NodeID, "--node-id")
	short("controller.quorum.bootstrap.servers", strings.Join(f.Cluster, ","), "--cluster")
	short("millrace.mqtt.listeners", strings.Join(f.MQTT, ","), "--mqtt")
	short("millrace.cluster.listen", f.PeerListen, "--peer-listen")
	short("millrace.cluster.secret.file", f.ClusterSecret, "--cluster-secret")
	if slices.Contains(f.MQTT, "") {
		faults = append(faults, errors.New("--mqtt names no address; give it HOST:PORT or leave it out"))
	}
	if slices.ContainsFunc(f.Cluster, func(list string) bool { return strings.Trim(list, ",;\"' \t\r\n") == "" }) {
		faults = append(faults,
			errors.New("--cluster names no address (a variable that is not set?); give it HOST:PORT,... or leave it out"))
	}
	if slices.ContainsFunc(f.Set, func(pair string) bool {
		return strings.HasPrefix(pair, "advertised.listeners=") && !strings.Contains(strings.ToUpper(pair), sole+"://")
	}) {
		sole = plaintextName // the command line replaces that listener altogether
	}
	if f.Listen != "" {
		short("listeners", named(sole, f.Listen), "--listen")
	}
	if own, _ := soleListener(found); f.Advertise != "" {
		if f.Listen != "" {
			sole = own
		}
		short("advertised.listeners", named(sole, f.Advertise), "--advertise")
	}
	for _, pair := range f.Set {
		name, value, ok := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		if !ok || name == "" {
			faults = append(faults, fmt.Errorf("--set %q is not KEY=VALUE", pair))
			continue
		}
		put(name, strings.TrimSpace(value), "--set")
	}
	return found, errors.Join(faults...)
}
