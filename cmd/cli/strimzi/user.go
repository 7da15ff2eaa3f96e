package strimzi

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"millrace/access/acl"
	"millrace/access/scram"
)

// subjectPrefix precedes the name of a user that logs in by certificate.
const subjectPrefix = "CN="

// Secret names the key of a Kubernetes Secret that holds a password.
type Secret struct {
	Name, Key string
	Explicit  bool // The file names it. Otherwise it is the Secret that Strimzi would generate.
}

// Variable returns the name of the environment variable that may hold the password.
func (s Secret) Variable() string {
	return "MILLRACE_SECRET_" + strings.Map(func(r rune) rune {
		if r < utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsDigit(r)) {
			return unicode.ToUpper(r)
		}
		return '_'
	}, s.Name+"_"+s.Key)
}

// Path returns the file that may hold the password, relative to a directory of mounted Secrets. It returns "" if the name or the
// key would lead anywhere else.
func (s Secret) Path() string {
	for _, part := range []string{s.Name, s.Key} {
		if part == "." || part == ".." || strings.Contains(part, "/") {
			return ""
		}
	}
	return s.Name + "/" + s.Key
}

func checkUserName(name string, hasPassword bool) error {
	switch {
	case !utf8.ValidString(name), strings.ContainsFunc(name, unicode.IsControl):
		return errors.New("a user name must be UTF-8 without control characters")
	case strings.HasPrefix(name, acl.UserPrefix):
		return errors.New("name the user without the prefix User:, which apply adds")
	case hasPassword && (name == acl.Wildcard || name == "ANONYMOUS"):
		return errors.New("* stands for all users and ANONYMOUS for clients without a login, so they can have no password")
	case hasPassword:
		return scram.CheckName(name)
	}
	return nil
}

func (d *Declared) readUser(name, f field) {
	// The template describes the Secret that Strimzi generates. It says nothing about the cluster.
	spec := f.mapping("authentication", "authorization", "quotas", "template")
	d.ID = ID{User, name.name()}
	d.readAuthentication(spec.get("authentication"))
	if err := checkUserName(d.Name, d.Items.Has(Item{Type: Password})); err != nil && d.Name != "" {
		name.fault("is wrong: %v", err)
	}
	authorization := spec.get("authorization").mapping("type", "acls")
	choice(authorization.need("type"), map[string]bool{"simple": true}, true)
	for _, rule := range authorization.get("acls").list() {
		d.readRule(rule)
	}
	names := quotas()
	limits := spec.get("quotas").mapping(slices.Sorted(maps.Keys(names))...)
	for _, key := range limits.keys() {
		if f := limits.get(key); f.present() && names[key] != "" {
			limit, fractions := float64(1<<53), !strings.HasSuffix(key, "ByteRate")
			if fractions {
				limit = math.MaxFloat64
			}
			d.set(Item{Type: Quota, Name: names[key]}, f.positive(limit, fractions), f)
		}
	}
}

func (d *Declared) readAuthentication(f field) {
	authentication := f.mapping("type", "password", "validityDays", "renewalDays") // The last two concern Strimzi's certificates.
	password := authentication.get("password")
	switch choice(authentication.need("type"), map[string]string{"scram-sha-512": "scram", "tls": "tls", "tls-external": "tls"}, "") {
	case "tls":
		if d.Name != "" {
			d.Name = subjectPrefix + d.Name
		}
		if password.present() {
			password.fault("needs the type scram-sha-512")
		}
	case "scram":
		d.Secret = Secret{Name: d.Name, Key: "password"}
		if password.present() {
			f = d.readSecret(password)
		}
		d.set(Item{Type: Password}, PasswordMatches, f)
	}
}

// readSecret returns the field that names the secret. It does not list unknown keys, one of which may be a mistyped password.
func (d *Declared) readSecret(password field) field {
	quiet := password.quiet()
	reference := quiet.mapping("valueFrom").get("valueFrom").mapping("secretKeyRef").get("secretKeyRef").mapping("name", "key", "optional")
	d.Secret = Secret{reference.get("name").required().name(), reference.get("key").required().name(), true}
	if len(quiet.files.Faults) > 0 || d.Secret.Path() == "" {
		password.fault("must hold only valueFrom.secretKeyRef, with the name and the key of a Secret; a password does not belong in this file")
	}
	return reference.field
}

func (d *Declared) readRule(f field) {
	before := len(f.files.Faults)
	entry := f.mapping("resource", "operations", "operation", "type", "host")
	resource := entry.need("resource").mapping("type", "name", "patternType")
	rule := acl.Rule{
		Principal: acl.UserPrefix + d.Name, Host: acl.Wildcard, Name: acl.ClusterName, Pattern: acl.Literal,
		Resource: choice(resource.need("type"), resourceTypes(), acl.Cluster), Permission: choice(entry.get("type"), permissions(), acl.Allow),
	}
	if host := entry.get("host"); host.present() {
		rule.Host = host.name()
	}
	if rule.Resource != acl.Cluster {
		rule.Name, rule.Pattern = resource.need("name").name(), choice(resource.get("patternType"), patterns(), acl.Literal)
	}
	if strings.HasSuffix(rule.Name, "*") && (rule.Name != acl.Wildcard || rule.Pattern == acl.Prefixed) {
		f.files.Warnings = append(f.files.Warnings, Note{resource.get("name").place,
			fmt.Sprintf("the * in %q is no wildcard: use patternType prefix without it, or the literal name *", rule.Name)})
	}
	listed := entry.get("operations").list()
	if single := entry.get("operation"); single.present() { // as Strimzi wrote it before v1
		listed = append(listed, single)
	}
	if len(listed) == 0 && len(f.files.Faults) == before && f.present() {
		entry.get("operations").fault("must list an operation")
	}
	for _, operation := range listed {
		rule.Operation = choice(operation, operations(), acl.All)
		if err := rule.Check(); err != nil && len(f.files.Faults) == before && d.Name != "" {
			f.fault("is wrong: %v", err)
		}
		d.set(Item{Type: ACL, Rule: rule}, "", f)
	}
}
