package cli

import (
	"net"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
)

// aclFlags selects one rule for each combination of user, resource and operation.
type aclFlags struct {
	client remote.Flags
	asJSON bool

	users, operations                      []string
	topics, groups, transactionalIDs, mqtt []string
	publish, subscribe                     []string
	cluster, producer, consumer            bool
	host                                   string
}

func (f *aclFlags) add(cmd *cobra.Command) {
	f.client.AddLocal(cmd)
	flags := cmd.Flags()
	flags.StringArrayVarP(&f.users, "user", "u", nil,
		"`NAME` of a user, * for all, or Group:NAME for OAuth tokens that list that group; repeatable")
	flags.StringSliceVar(&f.topics, "topic", nil, "`NAME` of a topic, PREFIX* or *; repeatable")
	flags.StringArrayVar(&f.groups, "group", nil, "`NAME` of a group, PREFIX* or *; repeatable")
	flags.StringArrayVar(&f.transactionalIDs, "transactional-id", nil, "transactional `ID`, PREFIX* or *; repeatable")
	flags.StringArrayVar(&f.mqtt, "mqtt", nil, "MQTT topic `FILTER`, in which a level %u stands for the user's name; repeatable")
	flags.StringArrayVar(&f.publish, "publish", nil, "write access to an MQTT topic `FILTER`; repeatable")
	flags.StringArrayVar(&f.subscribe, "subscribe", nil, "read access to an MQTT topic `FILTER`; repeatable")
	flags.BoolVar(&f.cluster, "cluster", false, "select the cluster as the resource")
	flags.StringSliceVar(&f.operations, "operation", nil,
		"read, write, create, delete, alter, describe, describe-configs, alter-configs, idempotent-write or all; repeatable")
	flags.BoolVar(&f.producer, "producer", false, "a producer's operations: write and create on the topics, write on the transactional ids")
	flags.BoolVar(&f.consumer, "consumer", false, "a consumer's operations: read on the topics and groups")
	flags.StringVar(&f.host, "host", "", "IP `ADDRESS` or CIDR range of the client (default: any)")
	flags.BoolVar(&f.asJSON, "json", false, "print JSON")
}

const mqttRulePrefix = "mqtt:"

func (f *aclFlags) resources() (rules []remote.ACLRule) {
	namesByKind := [][]string{
		kmsg.ACLResourceTypeTopic:           f.topics,
		kmsg.ACLResourceTypeGroup:           f.groups,
		kmsg.ACLResourceTypeTransactionalId: f.transactionalIDs,
	}
	for kind, names := range namesByKind {
		for _, name := range names {
			r := remote.ACLRule{Resource: kmsg.ACLResourceType(kind), Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: name}
			if prefix, ok := strings.CutSuffix(name, "*"); ok && prefix != "" {
				r.Pattern, r.Name = kmsg.ACLResourcePatternTypePrefixed, prefix
			}
			rules = append(rules, r)
		}
	}
	filtersByOperation := [][]string{
		kmsg.ACLOperationUnknown: f.mqtt,
		kmsg.ACLOperationRead:    f.subscribe,
		kmsg.ACLOperationWrite:   f.publish,
	}
	for operation, filters := range filtersByOperation {
		for _, filter := range filters {
			rules = append(rules, remote.ACLRule{
				Resource: kmsg.ACLResourceTypeTopic, Pattern: kmsg.ACLResourcePatternTypeLiteral,
				Name: mqttRulePrefix + filter, Operation: kmsg.ACLOperation(operation),
			})
		}
	}
	if f.cluster {
		rules = append(rules, remote.ACLRule{
			Resource: kmsg.ACLResourceTypeCluster, Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: "kafka-cluster",
		})
	}
	return rules
}

func (f *aclFlags) hasOperations() bool { return len(f.operations) > 0 || f.producer || f.consumer }

func (f *aclFlags) operationsOn(r remote.ACLRule) (operations []kmsg.ACLOperation, _ error) {
	if !r.LacksOperation() {
		return []kmsg.ACLOperation{r.Operation}, nil
	}
	if !f.hasOperations() {
		return []kmsg.ACLOperation{kmsg.ACLOperationAny}, nil
	}
	for _, name := range f.operations {
		operation, err := kmsg.ParseACLOperation(name)
		if err != nil || operation == kmsg.ACLOperationAny {
			return nil, base.Usagef("--operation %q is unknown", name)
		}
		operations = append(operations, operation)
	}
	topic := r.Resource == kmsg.ACLResourceTypeTopic
	if f.consumer && (topic || r.Resource == kmsg.ACLResourceTypeGroup) {
		operations = append(operations, kmsg.ACLOperationRead)
	}
	if f.producer && (topic || r.Resource == kmsg.ACLResourceTypeTransactionalId) {
		operations = append(operations, kmsg.ACLOperationWrite)
	}
	if f.producer && topic && !strings.HasPrefix(r.Name, mqttRulePrefix) {
		operations = append(operations, kmsg.ACLOperationCreate)
	}
	if len(operations) == 0 {
		return nil, base.Usagef("--producer applies to topics and transactional ids, --consumer to topics and groups; " +
			"for others use --operation")
	}
	return operations, nil
}

// rules expands the flags into rules. A field for which no flag is given matches anything.
func (f *aclFlags) rules(permission kmsg.ACLPermissionType) (rules []remote.ACLRule, _ error) {
	names := slices.Concat(f.users, f.topics, f.groups, f.transactionalIDs, f.mqtt, f.publish, f.subscribe)
	if slices.Contains(names, "") || f.client.Given("topic") && len(f.topics) == 0 ||
		f.client.Given("operation") && len(f.operations) == 0 || f.client.Given("host") && f.host == "" {
		return nil, base.Usagef("a flag is empty: give it a value or leave it out (a variable that is not set?)")
	}
	if _, _, err := net.ParseCIDR(f.host); err != nil && f.host != "" && f.host != "*" && net.ParseIP(f.host) == nil {
		return nil, base.Usagef("--host %q is not an IP address or a CIDR range", f.host)
	}
	resources, users := f.resources(), f.users
	if len(resources) == 0 {
		resources = []remote.ACLRule{{Resource: kmsg.ACLResourceTypeAny, Pattern: kmsg.ACLResourcePatternTypeAny}}
	}
	if f.hasOperations() && !slices.ContainsFunc(resources, remote.ACLRule.LacksOperation) {
		return nil, base.Usagef("--publish and --subscribe name their operation; to choose it, use --mqtt FILTER")
	}
	if len(users) == 0 {
		users = []string{""}
	}
	for _, r := range resources {
		operations, err := f.operationsOn(r)
		if err != nil {
			return nil, err
		}
		r.Permission, r.Host = permission, f.host
		for _, user := range users {
			r.Principal = user
			if user != "" && !strings.HasPrefix(user, "Group:") {
				r.Principal = "User:" + strings.TrimPrefix(user, "User:")
			}
			for _, r.Operation = range operations {
				rules = append(rules, r)
			}
		}
	}
	return rules, nil
}
