package anchor

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"strings"

	"millrace/sim/overlay"
)

// Switch lets a run switch the marked rule off by its name.
func (a *Anchor) Switch() error { return a.switchBy("On") }

// SwitchAndCount is Switch, and also counts how often the rule makes a difference. Counting is not safe for parallel tests.
func (a *Anchor) SwitchAndCount() error { return a.switchBy("Rule") }

// switchBy makes the marked code depend on a function of package probe.
func (a *Anchor) switchBy(function string) error {
	a.file.usesProbe = true
	on := fmt.Sprintf("simprobe.%s(%q)", function, a.Name)

	off := cmp.Or(a.argument, "{}")
	if strings.HasPrefix(off, "{") {
		statement, err := a.statement()
		if err != nil {
			return err
		}
		a.wrap(statement, "if "+on+" { ", " } else "+off)
		return nil
	}

	value, err := a.expression()
	if err != nil {
		return err
	}
	a.wrap(value, "simprobe.Either(", fmt.Sprintf(", %s, simprobe.%s, %q)", off, function, a.Name))
	return nil
}

// Count counts how often the marked path is taken.
func (a *Anchor) Count() error {
	a.file.usesProbe = true
	return a.Insert(fmt.Sprintf("if %s { simprobe.Path(%q) }", cmp.Or(a.argument, "true"), a.Name))
}

// Insert adds a statement or a struct field before the marked one. At a case of a select, the statement becomes the case's first.
func (a *Anchor) Insert(code string) error {
	marked, err := a.statement()
	if err != nil {
		return err
	}

	at := marked.Pos()
	if clause, ok := marked.(*ast.CommClause); ok {
		at = clause.Colon + 1
	}
	a.splice(at, at, code+"; ")
	return nil
}

// ReplaceValue replaces the marked expression.
func (a *Anchor) ReplaceValue(code string) error {
	marked, err := a.expression()
	if err == nil {
		a.splice(marked.Pos(), marked.End(), code)
	}
	return err
}

// wrap leaves the node's own text alone, so other anchors may edit inside it.
func (a *Anchor) wrap(n ast.Node, before, after string) {
	a.splice(n.Pos(), n.Pos(), before)
	a.splice(n.End(), n.End(), after)
}

func (a *Anchor) splice(from, to token.Pos, text string) {
	f := a.file
	f.splices = append(f.splices, overlay.Splice{From: f.lines.Offset(from), To: f.lines.Offset(to), Text: text})
}
