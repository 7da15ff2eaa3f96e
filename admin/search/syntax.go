package search

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

// The syntax is the part of jq that compares: PATH OPERATOR CONSTANT, joined by "and" and "or".

// These bound how often a value is read. More are refused.
const (
	comparisonsMax = 16
	stepsMax       = 16
)

// stringForm includes the quotes of SQL, which suit a shell, and those that word processors put in.
const stringForm = `"(?:[^"\\]|\\.)*"|'[^']*'|“[^”]*”`

var (
	memberToken   = regexp.MustCompile(`^\.([\pL\pN_$@-]+|` + stringForm + `)`)
	bracketToken  = regexp.MustCompile(`^\.?\[\s*(\d{1,9}|` + stringForm + `|)\s*\]`)
	dotToken      = regexp.MustCompile(`^(\.)`)
	operatorToken = regexp.MustCompile(`^\s*(==|!=|<=|>=|<|>|=)\s*`)
	constantToken = regexp.MustCompile(`^(` + stringForm + `|(?i:true|false|null)\b|-?\d+(?:\.\d+)?(?:[eE][-+]?\d+)?\b)`)
	joinToken     = regexp.MustCompile(`^\s*((?i:and|or)\b|&&|\|\|)\s*`)
)

// parser holds the text that is not read yet.
type parser struct{ rest string }

// take reads a token if it comes next, and returns its first group.
func (p *parser) take(token *regexp.Regexp) (_ string, ok bool) {
	found := token.FindStringSubmatch(p.rest)
	if found == nil {
		return "", false
	}
	p.rest = p.rest[len(found[0]):]
	return found[1], true
}

func (p *parser) expected(what string) error {
	place := "at the end"
	if rest := strings.TrimSpace(p.rest); rest != "" {
		place = fmt.Sprintf("at %.40q", rest)
	}
	return fmt.Errorf(`expected %s %s; a comparison is like .city == "Oslo" and .items[0].price > 10`, what, place)
}

func parseWhere(text string) (alternatives [][]comparison, _ error) {
	p := &parser{strings.TrimSpace(text)}
	if p.rest == "" {
		return nil, nil
	}

	var all []comparison
	for range comparisonsMax {
		c, err := p.comparison()
		if err != nil {
			return nil, err
		}
		all = append(all, c)
		if p.rest == "" {
			return append(alternatives, all), nil
		}

		join, ok := p.take(joinToken)
		if !ok {
			return nil, p.expected(`"and" or "or"`)
		}
		if join == "||" || strings.EqualFold(join, "or") {
			alternatives, all = append(alternatives, all), nil
		}
	}
	return nil, fmt.Errorf("there are more than %d comparisons", comparisonsMax)
}

func (p *parser) comparison() (c comparison, err error) {
	c.path, err = p.path()
	if err != nil {
		return c, err
	}

	var ok bool
	c.operator, ok = p.take(operatorToken)
	if !ok {
		return c, p.expected("==, !=, <, <=, > or >=")
	}
	if c.operator == "=" {
		c.operator = "=="
	}

	constant, ok := p.take(constantToken)
	if !ok {
		return c, p.expected("a text in quotes, a number, true, false or null")
	}
	if !isQuoted(constant) {
		c.constant = gjson.Parse(strings.ToLower(constant))
		return c, nil
	}
	c.constant.Type = gjson.String
	c.constant.Str, err = unquote(constant)
	return c, err
}

func (p *parser) path() (steps []step, _ error) {
	if !strings.HasPrefix(p.rest, ".") {
		return nil, p.expected("a field that begins with a dot")
	}

	for len(steps) <= stepsMax {
		token, isMember := p.take(memberToken)
		isBracket := false
		if !isMember {
			token, isBracket = p.take(bracketToken)
		}

		switch {
		case isQuoted(token):
			name, err := unquote(token)
			if err != nil {
				return nil, err
			}
			steps = append(steps, step{kind: toMember, name: name})
		case isMember:
			steps = append(steps, step{kind: toMember, name: token})
		case isBracket && token == "":
			steps = append(steps, step{kind: toEach})
		case isBracket:
			index, _ := strconv.Atoi(token) // It has at most nine digits.
			steps = append(steps, step{kind: toElement, index: index})
		case steps == nil:
			p.take(dotToken) // A dot alone is the whole value.
			return nil, nil
		default:
			return steps, nil
		}
	}
	return nil, fmt.Errorf("a path has more than %d steps", stepsMax)
}

func isQuoted(token string) bool { return strings.IndexAny(token, `"'“`) == 0 }

// unquote resolves escapes only between JSON's own quotes.
func unquote(token string) (text string, _ error) {
	if token[0] != '"' {
		runes := []rune(token)
		return string(runes[1 : len(runes)-1]), nil
	}
	if json.Unmarshal([]byte(token), &text) != nil {
		return "", fmt.Errorf(`%.40s is not a string of JSON: write a backslash as \\, or use single quotes`, token)
	}
	return text, nil
}
