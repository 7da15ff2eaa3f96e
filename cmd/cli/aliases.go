package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"millrace/cmd/cli/base"
	"millrace/internal/units"
)

// commandAliases lists the names that other tools use for each command. They apply at any level of the command tree.
var commandAliases = map[string][]string{
	"serve": {"start", "run", "server"}, "topic": {"topics"}, "group": {"groups", "consumer-groups"}, "config": {"configs"},
	"shard": {"shards"}, "produce": {"producer", "console-producer"}, "consume": {"consumer", "console-consumer"},
	"user": {"users"}, "acl": {"acls"}, "quota": {"quotas"}, "transaction": {"transactions", "txn"},
	"abort": {"forceTerminateTransaction"},
	"list":  {"ls"}, "delete": {"rm"}, "describe": {"show"},
}

// flagAliases maps flags of other tools to ours. An alias applies to a command that has our flag but not theirs.
var flagAliases = map[string]string{
	"bootstrap-server": "broker", "bootstrap-servers": "broker", "broker-list": "broker", "brokers": "broker",
	"offset": "from", "max-messages": "count", "compression-codec": "codec", "compression": "codec",
	"request-required-acks": "acks", "override": "set", "replicas": "replication-factor", "dry-run": "validate-only",
	"command-config": "client-config", "producer.config": "client-config", "consumer.config": "client-config",
	"isolation": "isolation-level", "isolation.level": "isolation-level",
	"transactional-id-pattern": "pattern", "transactionalId": "transactional-id",
}

const propertyHint = "use --key-separator for keys, and --format json for headers, partitions and timestamps"

// flagHints holds advice for the flags of Kafka's tools that have no direct equivalent.
var flagHints = map[string]string{
	"zookeeper":          "there is no ZooKeeper: use --broker HOST:PORT",
	"property":           propertyHint,
	"reader-property":    propertyHint,
	"formatter-property": propertyHint,
	"exclude-internal":   "`millrace topic list` omits internal topics unless --internal is given",
	"all-groups":         "name the groups, which `millrace group list` shows",
	"delete-config":      "use `millrace config delete topic orders NAME`",
	"entity-type":        "type and name are arguments, as in `millrace config describe topic orders`",
	"entity-name":        "type and name are arguments, as in `millrace config describe topic orders`",
	"add-config":         "use `millrace config set topic orders NAME=VALUE`",
	"duration-filter":    "use --older-than with a unit, such as 30s",
	"broker-id":          "leave it out: all brokers are queried",
	"timeout-ms":         "consume stops at the end of the topic unless --follow is given",
}

// addAliases makes cmd and all commands below it accept the spellings of Kafka's tools.
func addAliases(cmd *cobra.Command) {
	cmd.Aliases = append(cmd.Aliases, commandAliases[cmd.Name()]...)
	addArgumentFlag(cmd)
	defined := map[string]bool{}
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		defined[flag.Name] = true
		switch {
		case flag.Value.Type() == "duration":
			flag.Value = rewrittenValue{flag.Value, goDuration}
		case flag.Name == "key-separator":
			flag.Value = rewrittenValue{flag.Value, base.UnescapeSeparator}
		}
		if flag.DefValue == "0s" {
			flag.DefValue = "0" // pflag omits the default of a wrapped value only if it is "0".
		}
	})
	cmd.Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if ours := flagAliases[name]; defined[ours] && !defined[name] {
			name = ours
		}
		return pflag.NormalizedName(name)
	})
	for _, sub := range cmd.Commands() {
		addAliases(sub)
	}
}

// goDuration rewrites a time for pflag, which knows only Go's form. It leaves other text for pflag to refuse.
func goDuration(text string) string {
	if d, err := units.Duration(text); err == nil {
		return d.String()
	}
	return text
}

// rewrittenValue translates a flag's text before it is parsed.
type rewrittenValue struct {
	pflag.Value
	rewrite func(string) string
}

func (v rewrittenValue) Set(text string) error { return v.Value.Set(v.rewrite(text)) }

// addArgumentFlag accepts --topic, --group or --transactional-id in place of such an argument.
func addArgumentFlag(cmd *cobra.Command) {
	words := strings.Fields(cmd.Use)
	if len(words) < 2 {
		return
	}
	name, flags := strings.ToLower(strings.Trim(words[1], "[.]")), cmd.Flags()
	if !slices.Contains([]string{"topic", "group", "transactional-id"}, name) || flags.Lookup(name) != nil {
		return
	}
	short := name[:1]
	if flags.ShorthandLookup(short) != nil || name == "transactional-id" {
		short = ""
	}
	given := flags.StringArrayP(name, short, nil, "the `"+strings.ToUpper(name)+"`, in place of the argument")
	check, run := cmd.Args, cmd.RunE
	if check != nil {
		cmd.Args = func(c *cobra.Command, args []string) error { return check(c, slices.Concat(*given, args)) }
	}
	cmd.RunE = func(c *cobra.Command, args []string) error { return run(c, slices.Concat(*given, args)) }
}

// resolveCommandFlag turns a flag that names a command into that command: --version, or topic --list.
func resolveCommandFlag(root *cobra.Command, args []string) []string {
	if len(args) == 0 {
		return args
	}
	if slices.Contains([]string{"--version", "-version", "-v", "-V"}, args[0]) {
		return slices.Concat([]string{"version"}, args[1:])
	}
	parent, _, _ := root.Find(args[:1])
	if found, _, _ := root.Find(args); parent == root || found != parent {
		return args
	}
	for _, sub := range parent.Commands() {
		if i := slices.Index(args, "--"+sub.Name()); i > 0 {
			return slices.Concat([]string{args[0], sub.Name()}, args[1:i], args[i+1:])
		}
	}
	return args
}

// configArgument accepts the settings file as an argument, as kafka-server-start does.
func configArgument(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return nil
	case len(args) > 1 || cmd.Flags().Changed("config"):
		return base.Usagef("%s takes one settings file, not %q as well; give single settings with --set KEY=VALUE",
			cmd.CommandPath(), args[len(args)-1])
	}
	return cmd.Flags().Set("config", args[0])
}
