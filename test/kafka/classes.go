package main

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// class is a test class of one version of Kafka.
type class struct {
	version string
	name    string   // with its package
	short   bool     // whether it belongs to the subset that .ci/release runs
	methods []string // patterns of the methods to run; nil for all
}

// id names the class in arguments, results and expected.txt.
func (c class) id() string {
	return c.version + "/" + c.name[strings.LastIndexByte(c.name, '.')+1:]
}

func (c class) selects(method string) bool {
	return c.methods == nil || slices.ContainsFunc(c.methods, func(pattern string) bool { return matches(pattern, method) })
}

// matches reports whether a name fits a pattern in which only * is special.
func matches(pattern, name string) bool {
	ok, _ := path.Match(strings.NewReplacer("[", `\[`, "?", `\?`, `\`, `\\`).Replace(pattern), name) // Nothing malformed is left.
	return ok
}

func isBlank(line string) bool {
	line = strings.TrimSpace(line)
	return line == "" || line[0] == '#'
}

func parseClasses(text string) ([]class, error) {
	var classes []class
	for i, line := range strings.Split(text, "\n") {
		if isBlank(line) {
			continue
		}
		fields := strings.Fields(line)
		short := len(fields) == 3 && fields[2] == "short"
		if len(fields) != 2 && !short {
			return nil, fmt.Errorf("classes.txt:%d: want VERSION CLASS [short]", i+1)
		}
		c := class{version: fields[0], name: fields[1], short: short}
		if slices.ContainsFunc(classes, func(other class) bool { return other.id() == c.id() }) {
			return nil, fmt.Errorf("classes.txt:%d: %s is listed twice", i+1, c.id())
		}
		classes = append(classes, c)
	}
	return classes, nil
}

// selectClasses returns the classes that the arguments name, in their order, or all without arguments.
func selectClasses(all []class, args []string) ([]class, error) {
	if len(args) == 0 {
		return all, nil
	}
	var selected []class
	for _, arg := range args {
		pattern, method, hasMethod := strings.Cut(arg, "#")
		found := false
		for _, c := range all {
			if !(arg == "short" && c.short || arg == c.version || matches(pattern, c.id()) || matches("*/"+pattern, c.id())) {
				continue
			}
			found = true
			if hasMethod {
				c.methods = []string{method}
			}
			switch i := slices.IndexFunc(selected, func(other class) bool { return other.id() == c.id() }); {
			case i < 0:
				selected = append(selected, c)
			case hasMethod && selected[i].methods != nil:
				selected[i].methods = append(selected[i].methods, method)
			default:
				selected[i].methods = nil
			}
		}
		if !found {
			return nil, fmt.Errorf("%s names no class of test/kafka/classes.txt", arg)
		}
	}
	return selected, nil
}
