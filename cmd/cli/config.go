package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

func configCommand(a *base.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Show and change configs of topics, brokers, loggers and groups",
		Long: `Show and change configs of any broker that speaks the Kafka protocol. The first arguments select the resource:
  topic NAME        a topic
  broker ID         the configs of one broker; only the dynamic ones can be set
  loggers ID        the log levels of one broker's components; changes last until it stops
  brokers           the dynamic configs that all brokers have in common
  group NAME        a consumer, share or streams group`,
		Args: base.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return base.Usagef("name a subcommand: describe, set or delete")
		},
	}
	cmd.AddCommand(configDescribeCommand(a), configSetCommand(a), configDeleteCommand(a))
	return cmd
}

// configOwner is the resource that configs belong to.
type configOwner struct {
	kind kmsg.ConfigResourceType
	name string
	text string // The name for messages, such as "topic orders".
}

// parseOwner parses the kind and name at the start of args, and returns the remaining arguments.
func parseOwner(cmd *cobra.Command, args []string) (configOwner, []string, error) {
	if len(args) > 0 && args[0] == "brokers" {
		return configOwner{kmsg.ConfigResourceTypeBroker, "", "all brokers"}, args[1:], nil
	}
	kinds := map[string]kmsg.ConfigResourceType{"topic": kmsg.ConfigResourceTypeTopic, "broker": kmsg.ConfigResourceTypeBroker,
		"loggers": kmsg.ConfigResourceTypeBrokerLogger, "group": kmsg.ConfigResourceTypeGroupConfig}
	if len(args) == 0 || args[0] != "" && kinds[args[0]] == 0 {
		return configOwner{}, nil, base.Usagef("name what the configs belong to: "+
			"%s topic NAME, broker ID, brokers, loggers ID or group NAME", cmd.CommandPath())
	}
	if len(args) < 2 || args[1] == "" {
		return configOwner{}, nil, base.Usagef("name the %s: %s %s NAME", args[0], cmd.CommandPath(), args[0])
	}
	if _, err := strconv.ParseInt(args[1], 10, 32); (args[0] == "broker" || args[0] == "loggers") && err != nil {
		return configOwner{}, nil, base.Usagef("%q is not a broker id", args[1])
	}
	name := escape.ParseID(args[1])
	return configOwner{kinds[args[0]], name, args[0] + " " + escape.Label(name)}, args[2:], nil
}

// configEntry is one config as --json prints it.
type configEntry struct {
	configDescription
	ReadOnly      bool    `json:"read_only"`
	Sensitive     bool    `json:"sensitive"`
	Documentation *string `json:"documentation,omitempty"`
}

func configDescribeCommand(a *base.App) *cobra.Command {
	var (
		flags              remote.Flags
		all, docs, jsonOut bool
	)
	cmd := &cobra.Command{
		Use:   "describe topic|broker|brokers|loggers|group [NAME] [CONFIG...]",
		Short: "Show configs: those that are set, those named, or all",
		Example: `  millrace config describe topic orders
  millrace config describe broker 1 --all
  millrace config describe group billing consumer.session.timeout.ms --docs`,
		RunE: func(cmd *cobra.Command, args []string) error {
			owner, names, err := parseOwner(cmd, args)
			if err != nil {
				return err
			}
			return flags.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
				client := configRoute(ctx, a, s, owner)
				entries, err := describeConfigs(ctx, client, owner, names, docs)
				if err != nil {
					return err
				}
				if !all && len(names) == 0 {
					entries = slices.DeleteFunc(entries, func(e configEntry) bool {
						return e.Source == kmsg.ConfigSourceDefaultConfig.String()
					})
				}
				if jsonOut {
					return a.PrintJSON(entries)
				}
				return a.Table(func(w *tabwriter.Writer) { writeConfigs(w, entries, docs) })
			})
		},
	}
	flags.Add(cmd)
	cmd.Flags().BoolVarP(&all, "all", "a", false, "also show configs that have their default value")
	cmd.Flags().BoolVar(&docs, "docs", false, "show the description of each config")
	cmd.Flags().BoolVar(&jsonOut, "json", false, "print JSON")
	return cmd
}

func writeConfigs(w *tabwriter.Writer, entries []configEntry, docs bool) {
	fmt.Fprint(w, "CONFIG\tVALUE\tSOURCE\tCHANGES")
	if docs {
		fmt.Fprint(w, "\tMEANING")
	}
	fmt.Fprintln(w)
	for _, e := range entries {
		value, changes := "(hidden)", "at run time"
		if !e.Sensitive {
			value = base.Dash(base.Deref(e.Value))
		}
		if e.ReadOnly {
			changes = "at start"
		}
		escape.Fprintf(w, "%s\t%s\t%s\t%s", e.Name, value, e.Source, changes)
		if docs {
			escape.Fprintf(w, "\t%s", base.Deref(e.Documentation))
		}
		fmt.Fprintln(w)
	}
}

func describeConfigs(ctx context.Context, client kmsg.Requestor, owner configOwner, names []string, docs bool) ([]configEntry, error) {
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = owner.kind, owner.name
	if len(names) > 0 {
		resource.ConfigNames = names
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources, req.IncludeDocumentation = append(req.Resources, resource), docs
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, owner.unasked(err)
	}
	entries := []configEntry{}
	for _, r := range resp.Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return nil, owner.explain(err, r.ErrorMessage)
		}
		for _, c := range r.Configs {
			description := configDescription{c.Name, c.Value, c.Source.String()}
			entries = append(entries, configEntry{description, c.ReadOnly, c.IsSensitive, c.Documentation})
		}
	}
	for _, name := range names {
		if !slices.ContainsFunc(entries, func(e configEntry) bool { return e.Name == name }) {
			return nil, fmt.Errorf("%s has no config %s; `--all` without a name lists all configs", owner.text, name)
		}
	}
	slices.SortFunc(entries, func(a, b configEntry) int { return strings.Compare(a.Name, b.Name) })
	return entries, nil
}

// configValue returns the value of one config.
func configValue(ctx context.Context, s *remote.Session, kind kmsg.ConfigResourceType, owner, name string) (string, error) {
	entries, err := describeConfigs(ctx, s.Raw, configOwner{kind, owner, owner}, []string{name}, false)
	if err != nil {
		return "", err
	}
	return base.Deref(entries[0].Value), nil
}

// explain adds the resource's name to a broker's error.
func (o configOwner) explain(err error, message *string) error {
	if o.kind == kmsg.ConfigResourceTypeTopic {
		return remote.Explain(o.name, remote.WithMessage(err, base.Deref(message)))
	}
	err = remote.WithMessage(err, base.Deref(message))
	return &remote.HintedError{Text: o.text + ": " + base.Brief(err), Err: err}
}

// unasked explains the error of a request that could not be sent to the broker that it concerns.
func (o configOwner) unasked(err error) error {
	if o.kind != kmsg.ConfigResourceTypeTopic && strings.Contains(err.Error(), "unknown broker") {
		return fmt.Errorf("%s: the cluster has no broker with this id, or it is down", o.text)
	}
	return err
}

func configSetCommand(a *base.App) *cobra.Command {
	return configAlterCommand(a, &cobra.Command{
		Use:   "set topic|broker|brokers|loggers|group [NAME] CONFIG=VALUE...",
		Short: "Set configs; if one is invalid, none is changed",
		Example: `  millrace config set topic orders retention.ms=12h cleanup.policy=compact,delete
  millrace config set group billing consumer.session.timeout.ms=50000`,
	}, "CONFIG=VALUE", func(arg string, c *kmsg.IncrementalAlterConfigsRequestResourceConfig) error {
		name, value, ok := strings.Cut(arg, "=")
		if !ok || strings.TrimSpace(name) == "" {
			return base.Usagef("%q is not CONFIG=VALUE", arg)
		}
		c.Op, c.Name, c.Value = kmsg.IncrementalAlterConfigOpSet, strings.TrimSpace(name), &value
		return nil
	})
}

func configDeleteCommand(a *base.App) *cobra.Command {
	return configAlterCommand(a, &cobra.Command{
		Use:     "delete topic|broker|brokers|loggers|group [NAME] CONFIG...",
		Short:   "Reset configs to their defaults",
		Example: `  millrace config delete topic orders retention.ms`,
	}, "CONFIG", func(arg string, c *kmsg.IncrementalAlterConfigsRequestResourceConfig) error {
		if strings.Contains(arg, "=") {
			return base.Usagef("%q includes a value, but delete takes only config names", arg)
		}
		c.Op, c.Name = kmsg.IncrementalAlterConfigOpDelete, arg
		return nil
	})
}

// configAlterCommand adds the flags and RunE to a command that changes configs. parse converts one argument into a change, and
// what is the form of an argument, for usage errors.
func configAlterCommand(a *base.App,
	cmd *cobra.Command, what string, parse func(string, *kmsg.IncrementalAlterConfigsRequestResourceConfig) error,
) *cobra.Command {
	var (
		flags  remote.Flags
		dryRun bool
	)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		owner, rest, err := parseOwner(cmd, args)
		if err != nil {
			return err
		}
		if len(rest) == 0 {
			return base.Usagef("say what to change: %s ... %s", cmd.CommandPath(), what)
		}
		resource := kmsg.NewIncrementalAlterConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = owner.kind, owner.name
		for _, arg := range rest {
			c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
			if err := parse(arg, &c); err != nil {
				return err
			}
			sameName := func(o kmsg.IncrementalAlterConfigsRequestResourceConfig) bool { return o.Name == c.Name }
			if slices.ContainsFunc(resource.Configs, sameName) {
				return base.Usagef("%s is named twice", c.Name)
			}
			if c.Value != nil {
				plain, err := base.ConfigValue(c.Name, *c.Value)
				if err != nil {
					return err
				}
				if owner.kind == kmsg.ConfigResourceTypeTopic {
					warnOfShortRetention(a, c.Name, *c.Value)
				}
				c.Value = &plain
			}
			resource.Configs = append(resource.Configs, c)
		}
		return flags.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
			client := configRoute(ctx, a, s, owner)
			req := kmsg.NewPtrIncrementalAlterConfigsRequest()
			req.Resources, req.ValidateOnly = append(req.Resources, resource), dryRun
			resp, err := req.RequestWith(ctx, client)
			if err != nil {
				return owner.unasked(err)
			}
			for _, r := range resp.Resources {
				if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
					return owner.explain(err, r.ErrorMessage)
				}
			}
			done := "changed"
			if dryRun {
				done = "would change"
			}
			_, err = escape.Fprintf(a.Out, "%s %s of %s\n", done, base.Count(int64(len(resource.Configs)), "config"), owner.text)
			warnOfDeadLetterTopic(ctx, a, s, &resource)
			return err
		})
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only check whether the broker would accept the change")
	return cmd
}

// configRoute returns the client for config requests about owner. If owner is a broker that is down, requests go to any other
// broker, since all of them know its dynamic configs.
func configRoute(ctx context.Context, a *base.App, s *remote.Session, owner configOwner) kmsg.Requestor {
	id, err := strconv.ParseInt(owner.name, 10, 32)
	if err != nil || owner.kind != kmsg.ConfigResourceTypeBroker {
		return s.Raw
	}
	cluster, err := (&kmsg.DescribeClusterRequest{EndpointType: 1, IncludeFencedBrokers: true}).RequestWith(ctx, s)
	if err != nil {
		return s.Raw
	}
	v := &clusterView{brokers: cluster.Brokers}
	if _, answering := readLevels(ctx, s, v); len(v.brokers) == 1 || !v.registered(int32(id)) || answering[int32(id)] > 0 {
		return s.Raw
	}
	fmt.Fprintf(a.Err, "millrace: broker %d is down: only its dynamic configs are known\n", id)
	return s
}
