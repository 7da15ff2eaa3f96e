package config

// Type is the type of a value, as DescribeConfigs names it.
type Type uint8

// The types. Durations are longs with the unit at the end of the name.
const (
	Bool Type = iota + 1
	String
	Int
	Short
	Long
	Double
	List
	Class
	Password
)

// String returns the lower-case name that the documentation uses.
func (t Type) String() string {
	names := [...]string{"", "boolean", "string", "int", "short", "long", "double", "list", "class", "password"}
	if int(t) >= len(names) {
		return ""
	}
	return names[t]
}

// Scope is the kind of resource that a setting belongs to.
type Scope uint8

// The scopes.
const (
	ScopeTopic Scope = iota + 1
	ScopeBroker
	ScopeGroup
)

// Standing says whether millrace implements, ignores or refuses a setting.
type Standing uint8

// The standings.
const (
	// Effective values change what the broker does.
	Effective Standing = iota + 1
	// NoMeaning values are accepted and shown, and change nothing; the documentation says why.
	NoMeaning
	// Refused definitions accept their default only; Reason says why.
	Refused
)

// String returns the words that --print-config shows.
func (s Standing) String() string {
	names := [...]string{"", "takes effect", "no meaning here", "refused"}
	if int(s) >= len(names) {
		return ""
	}
	return names[s]
}

// Importance ranks a definition for readers.
type Importance uint8

// The ranks.
const (
	High Importance = iota + 1
	Medium
	Low
)

// String returns the lower-case name.
func (i Importance) String() string {
	names := [...]string{"", "high", "medium", "low"}
	if int(i) >= len(names) {
		return ""
	}
	return names[i]
}

// Source says where a value was set.
type Source uint8

// The sources, in order of precedence.
const (
	SourceTopic                Source = iota + 1 // override of the topic
	SourceGroup                                  // override of the group
	SourceInherited                              // default that the topic has from the source of a mirror
	SourceDynamicBroker                          // dynamic config of this broker
	SourceDynamicDefaultBroker                   // dynamic config of all brokers
	SourceStaticBroker                           // file, flag or environment of this broker
	SourceDefault                                // default from the table
	SourceLogger                                 // the level of a logger of this broker
)

// String returns the words that --print-config shows.
func (s Source) String() string {
	names := [...]string{"", "topic", "group", "inherited", "dynamic broker", "dynamic default", "static", "default", "logger"}
	if int(s) >= len(names) {
		return ""
	}
	return names[s]
}

// Synonym is a broker setting that supplies the value of a topic or group config that is not set.
type Synonym struct {
	Name   string
	Factor int64 // Converts to the config's unit, for example 60,000 from minutes to milliseconds.
	Null   bool  // The first synonym has no default of its own.
}

// Definition is one row of the table. It is immutable.
type Definition struct {
	Name       string
	Type       Type
	Scope      Scope
	Standing   Standing
	Importance Importance
	Default    string
	Null       bool   // There is no default, so DescribeConfigs returns null.
	Doc        string // The description for operators.
	Reason     string // Why a Refused setting is refused, and what to do instead.
	// Synonyms are the broker settings to fall back on if this one is not set, in order of precedence.
	Synonyms []Synonym
	// Dynamic broker settings may be altered while the broker runs.
	Dynamic bool
	// PerListener broker settings may also be set for a single listener, as listener.name.NAME.SETTING.
	PerListener bool
	// Sensitive values are never shown.
	Sensitive bool
	// Unlisted settings are described only if they are set or asked for by name. Kafka does not list them either, and tools take their
	// presence to mean that they are set.
	Unlisted bool
	// Check validates a value that has the right type. If it is nil, every such value is valid.
	Check func(v Parsed) error
	// Valid describes the legal values for the documentation, for example "[0,...]".
	Valid string

	short          string // One-sentence summary; if empty, the first sentence of Doc is used.
	clusterDefault string // If not empty, replaces Default in a cluster.
}

// defaultFor returns the default for a cluster node or for a standalone broker.
func (d *Definition) defaultFor(clustered bool) string {
	if clustered && d.clusterDefault != "" {
		return d.clusterDefault
	}
	return d.Default
}

// Parsed is a value converted to its definition's type. Text always holds the trimmed text.
type Parsed struct {
	Text   string
	Bool   bool
	Number int64 // Int, Short, Long
	Double float64
	List   []string // without empty elements
}

// ReadOnly reports whether the value can only be set at startup.
func (d *Definition) ReadOnly() bool { return d.Scope == ScopeBroker && !d.Dynamic }

// SynonymValue is one line of a DescribeConfigs entry.
type SynonymValue struct {
	Name   string
	Value  string
	Null   bool
	Source Source
}

// Entry describes one setting in a DescribeConfigs response.
type Entry struct {
	Definition *Definition
	Name       string
	Value      string // Empty if Null.
	Null       bool   // There is no value, or it is sensitive.
	Applied    bool   // Apply has set the value, which may then differ between resources whatever its Source.
	Source     Source
	ReadOnly   bool
	Sensitive  bool
	Type       Type
	Doc        string
	Synonyms   []SynonymValue // In order of precedence; the first is the effective value.
}

// Listed reports whether the entry is part of a list of all configs.
func (e *Entry) Listed() bool { return e.Source != SourceDefault || !e.Definition.Unlisted }
