package anchor

import (
	"strings"
	"testing"

	"millrace/sim/overlay"
)

// edited returns a function's body after an edit at the anchors named x, or the error.
func edited(body string, kind Kind, edit func(*Anchor) error) string {
	set, err := parse("p.go", "package p\nfunc f() {\n"+body+"\n}")
	if err == nil {
		err = set.Each(kind, "x", edit)
	}
	if err != nil {
		return err.Error()
	}

	o := overlay.Overlay{}
	set.AddTo(o)
	return strings.ReplaceAll(o["p.go"], "simprobe.", "")
}

func TestSwitch(t *testing.T) {
	f := func(body, want string) {
		t.Helper()
		if got := edited(body, Rule, (*Anchor).Switch); !strings.Contains(got, want) {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
	f("sync() //rule: x", `if On("x") { sync() } else {}`)
	f("//rule: x; off: { return }\n// Why.\nsync()", `if On("x") { sync() } else { return }`)
	f("if n := g(); a && b { //rule: x; off: false\n}", `if n := g(); Either(a && b, false, On, "x") {`)
	f("ok := a || (b &&\nc) //rule: x; off: true", "b &&\n"+`Either(c, true, On, "x"))`)
	f("return g(func() int {\nreturn a //rule: x; off: -1\n})", `return Either(a, -1, On, "x")`)
	f("a() //rule: x\nb() //rule: x", `if On("x") { b() }`)

	f("ok := a &&\nb && c //rule: x; off: true", `p.go:4: rule "x": the marked line has several`)
	f("sync() //rule: x; off: true", "no whole condition")
	f("sync()\n//rule: x", "no statement")
	f("sync() //rule: x; true", "p.go:3: malformed anchor")
	f("sync() //rule: y", "no source file has the comment `//rule: x`")
}

func TestCount(t *testing.T) {
	got := edited("send() //path: x; if n > 0", Path, (*Anchor).Count)
	if !strings.Contains(got, `if n > 0 { Path("x") }; send()`) {
		t.Errorf("got %s", got)
	}
}
