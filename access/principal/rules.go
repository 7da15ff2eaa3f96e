// Package principal turns the subject of a client certificate into a user name, by ssl.principal.mapping.rules.
package principal

import (
	"fmt"
	"regexp"
	"strings"
)

// Rules map distinguished names to user names. The first rule that matches the whole name applies.
type Rules []rule

type rule struct {
	pattern  *regexp.Regexp // nil for DEFAULT, which keeps the name
	template string
	letters  string // L, U or empty
}

// ParseRules reads a comma-separated list of DEFAULT and RULE:PATTERN/REPLACEMENT/[L|U]. An empty list is DEFAULT.
func ParseRules(text string) (rules Rules, err error) {
	if text == "" || text == "DEFAULT" {
		return Rules{{}}, nil
	}
	syntax := regexp.MustCompile(`^\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,\s*|$)`)
	for text != "" {
		m := syntax.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("%.100q is not DEFAULT or RULE:PATTERN/REPLACEMENT/ with an optional L or U", text)
		}
		r := rule{letters: m[4]}
		if m[1] == "" {
			_, err = regexp.Compile(m[2])
			if err == nil { // Compile it alone first, since a stray parenthesis would escape the anchors.
				r.pattern, err = regexp.Compile(`\A(?:` + m[2] + `)\z`)
			}
			if err != nil {
				return nil, fmt.Errorf("patterns must use RE2 syntax: %w", err)
			}
			r.template, err = template(m[3], r.pattern)
			if err != nil {
				return nil, err
			}
		}
		rules, text = append(rules, r), text[len(m[0]):]
	}
	return rules, nil
}

// template translates Java's replacement syntax, in which $1x means group 1 followed by x. An unknown group is an error,
// because it could map different subjects to the same name.
func template(replacement string, pattern *regexp.Regexp) (text string, err error) {
	text = regexp.MustCompile(`\\.|\$\d|\$\{\w+\}|\$`).ReplaceAllStringFunc(replacement, func(s string) string {
		switch {
		case s[0] == '\\':
			return strings.ReplaceAll(s[1:], "$", "$$")
		case len(s) == 2 && int(s[1]-'0') <= pattern.NumSubexp():
			return "${" + s[1:] + "}"
		case len(s) <= 2 || pattern.SubexpIndex(s[2:len(s)-1]) < 0:
			err = fmt.Errorf("replacement %q: %s is not a group of the pattern", replacement, s)
		}
		return s
	})
	return text, err
}

// Map returns the user name for a distinguished name, or "" if no rule yields one.
func (rules Rules) Map(subject string) string {
	for _, r := range rules {
		if r.pattern == nil {
			return subject
		}
		if match := r.pattern.FindStringSubmatchIndex(subject); match != nil {
			name := string(r.pattern.ExpandString(nil, r.template, subject, match))
			switch r.letters {
			case "L":
				return strings.ToLower(name)
			case "U":
				return strings.ToUpper(name)
			}
			return name
		}
	}
	return ""
}
