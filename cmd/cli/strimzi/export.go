package strimzi

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"millrace/access/acl"
)

type document struct {
	APIVersion string `yaml:"apiVersion"`
	Kind       string
	Metadata   struct {
		Name        string
		Labels      map[string]string `yaml:",omitempty"`
		Annotations map[string]string `yaml:",omitempty"`
	}
	Spec any
}

type topicSpec struct {
	TopicName  string `yaml:"topicName,omitempty"`
	Partitions int32
	Replicas   int32
	Config     map[string]any `yaml:",omitempty"`
}

type userSpec struct {
	Authentication struct{ Type string } `yaml:",omitempty"`
	Authorization  struct {
		Type string
		ACLs []*ruleSpec
	} `yaml:",omitempty"`
	Quotas map[string]any `yaml:",omitempty"`
}

type ruleSpec struct {
	Resource struct {
		Type        string
		Name        string `yaml:",omitempty"`
		PatternType string `yaml:"patternType,omitempty"`
	}
	Operations []string `yaml:",flow"`
	Type       string   `yaml:",omitempty"`
	Host       string   `yaml:",omitempty"`
}

// Export returns the files that describe a cluster, with the label of strimziCluster unless that is empty. The same cluster
// always gives the same text.
func Export(c *Cluster, strimziCluster string) (text []byte, warnings []string, _ error) {
	var out bytes.Buffer
	objectName := regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`)
	for _, id := range slices.SortedFunc(maps.Keys(c.Resources), compareIDs) {
		items := c.Resources[id]
		d := document{APIVersion: group + "/v1"}
		if strimziCluster != "" {
			d.Metadata.Labels = map[string]string{clusterLabel: strimziCluster}
		}
		if id.Kind == Topic {
			d.describeTopic(id.Name, items, objectName)
			if inherited := c.inEffect(id.Name); len(inherited) > 0 {
				d.Metadata.Annotations = map[string]string{inheritedAnnotation: inherited.annotation()}
			}
		} else if err := checkUserName(id.Name, items.Has(Item{Type: Password})); err != nil || id.Name == "" {
			warnings = append(warnings, fmt.Sprintf("user %q is left out: no KafkaUser can have that name", id.Name))
			continue
		} else if d.describeUser(id.Name, items, objectName); !objectName.MatchString(d.Metadata.Name) {
			warnings = append(warnings, fmt.Sprintf("%s has a name that apply accepts, but Kubernetes does not", id))
		}
		out.WriteString("---\n")
		encoder := yaml.NewEncoder(&out)
		encoder.SetIndent(2)
		if err := encoder.Encode(d); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", id, err)
		}
		if err := encoder.Close(); err != nil {
			return nil, nil, err
		}
	}
	return out.Bytes(), append(warnings, topicWarnings(c)...), nil
}

// topicWarnings names what the topics may not get from their files in another cluster.
func topicWarnings(c *Cluster) (warnings []string) {
	var inheriting tally
	foreign := map[string]bool{}
	for _, id := range slices.SortedFunc(maps.Keys(c.Resources), compareIDs) {
		if id.Kind == Topic {
			inheriting.add(id.Name, NewCluster().shortfalls("", c.inEffect(id.Name)))
		}
		for item := range c.Resources[id] {
			if item.Type == Config && (strings.HasPrefix(item.Name, "millrace.") || strings.HasPrefix(item.Name, "mqtt.")) {
				foreign[item.Name] = true
			}
		}
	}
	for _, s := range inheriting.order {
		warnings = append(warnings, fmt.Sprintf("for %s, the files do not set the default %s", inheriting.subject(s), s))
	}
	for _, name := range slices.Sorted(maps.Keys(foreign)) {
		warnings = append(warnings, "Apache Kafka does not know the config "+name+": remove it from files that are meant for Kafka")
	}
	return warnings
}

func (d *document) describeTopic(name string, items Items, objectName *regexp.Regexp) {
	spec := topicSpec{Partitions: items.Count(Partitions), Replicas: items.Count(Replicas), Config: map[string]any{}}
	for item, value := range items {
		if item.Type == Config && !isThrottle(item) {
			spec.Config[item.Name] = typed(value)
		}
	}
	if !objectName.MatchString(name) { // The hash keeps Orders and ORDERS apart.
		spec.TopicName = name
		words := strings.FieldsFunc(strings.ToLower(name[:min(len(name), 200)]), func(r rune) bool { return strings.ContainsRune("._-", r) })
		name = strings.Join(append(words, fmt.Sprintf("%.4x", sha256.Sum256([]byte(name)))), "-")
	}
	d.Kind, d.Metadata.Name, d.Spec = "KafkaTopic", name, spec
}

func (d *document) describeUser(name string, items Items, objectName *regexp.Regexp) {
	spec := userSpec{Quotas: map[string]any{}}
	if items.Has(Item{Type: Password}) {
		spec.Authentication.Type = "scram-sha-512"
	} else if common, ok := strings.CutPrefix(name, subjectPrefix); ok && objectName.MatchString(common) {
		name, spec.Authentication.Type = common, "tls-external"
	}
	rules := map[acl.Rule]*ruleSpec{}
	for _, item := range items.sorted() {
		switch item.Type {
		case Quota:
			spec.Quotas[nameOf(quotas(), item.Name)] = typed(items[item])
		case ACL:
			shared := item.Rule
			shared.Operation = 0
			if rules[shared] == nil {
				rules[shared] = describeRule(shared)
				spec.Authorization.Type, spec.Authorization.ACLs = "simple", append(spec.Authorization.ACLs, rules[shared])
			}
			rules[shared].Operations = append(rules[shared].Operations, nameOf(operations(), item.Rule.Operation))
		}
	}
	d.Kind, d.Metadata.Name, d.Spec = "KafkaUser", name, spec
}

func describeRule(r acl.Rule) *ruleSpec {
	spec := new(ruleSpec)
	spec.Resource.Type = nameOf(resourceTypes(), r.Resource)
	if r.Resource != acl.Cluster {
		spec.Resource.Name, spec.Resource.PatternType = r.Name, nameOf(patterns(), r.Pattern)
	}
	if r.Permission == acl.Deny {
		spec.Type = "deny"
	}
	if r.Host != acl.Wildcard {
		spec.Host = r.Host
	}
	return spec
}

// typed returns a number or a boolean if that is written exactly as the text is, so that the file needs no quotes.
func typed(text string) any {
	if whole, err := strconv.ParseInt(text, 10, 64); err == nil && strconv.FormatInt(whole, 10) == text {
		return whole
	}
	if real, err := strconv.ParseFloat(text, 64); err == nil && strings.Contains(text, ".") && formatNumber(real) == text {
		return real
	}
	if text == "true" || text == "false" {
		return text == "true"
	}
	return text
}
