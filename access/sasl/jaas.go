package sasl

import (
	"fmt"
	"regexp"
	"strings"
)

const jaasQuoted = `"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'`

// JAASOptions returns the NAME=VALUE options of login modules. Values may be quoted, with backslash escapes.
func JAASOptions(text string) map[string]string {
	options, escaped := map[string]string{}, regexp.MustCompile(`\\(.)`)
	option := regexp.MustCompile(`([^\s=;"']+)\s*=\s*(?:(` + jaasQuoted + `)|([^\s;"']+))`)
	for _, m := range option.FindAllStringSubmatch(withoutComments(text), -1) {
		options[m[1]] = m[3]
		if m[2] != "" {
			options[m[1]] = escaped.ReplaceAllString(m[2][1:len(m[2])-1], "$1")
		}
	}
	return options
}

// JAASUsers returns the passwords that a PlainLoginModule defines as user_NAME="PASSWORD".
func JAASUsers(text string) map[string]string {
	users := map[string]string{}
	for option, password := range JAASOptions(text) {
		if name, ok := strings.CutPrefix(option, "user_"); ok {
			users[name] = password
		}
	}
	return users
}

// JAASSections returns the login modules of a JAAS file, keyed by section name. Its error never quotes the file.
func JAASSections(text string) (map[string]string, error) {
	sections := map[string]string{}
	section := regexp.MustCompile(`^\s*"?([^\s{}"]+)"?\s*\{((?:` + jaasQuoted + `|[^{}"'])*)\}\s*;?`)
	for rest := withoutComments(text); strings.TrimSpace(rest) != ""; {
		m := section.FindStringSubmatch(rest)
		if m == nil {
			return nil, fmt.Errorf("section %d is not NAME { MODULE required OPTION=\"VALUE\"; };", len(sections)+1)
		}
		sections[m[1]], rest = m[2], rest[len(m[0]):]
	}
	return sections, nil
}

// withoutComments strips comments. It keeps a // that follows a colon, as in an unquoted URL.
func withoutComments(text string) string {
	return regexp.MustCompile(jaasQuoted+`|://|//[^\n]*|(?s:/\*.*?\*/)`).ReplaceAllStringFunc(text, func(token string) string {
		if token[0] == '/' {
			return " "
		}
		return token
	})
}
