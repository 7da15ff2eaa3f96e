package mirror

import (
	"os"
	"regexp"
	"testing"
)

func TestX36NamesThatBeginWithUnderscores(t *testing.T) {
	ownSource(t)
	p, plain := single(t, 1)
	for _, name := range []string{"__connect-offsets", "__canary"} {
		p.src.create(name, 1)
		p.src.produce(name, 0, "a")
	}
	p.src.create("__transaction_state", 1)
	p.want(0, "topic __canary: it is left out because.*topic __transaction_state: it is left out although.*mirroring 2 topics",
		"start", p.src.addrs[0], "--topics", ".*|__connect-.*|__transaction_state")
	p.same(plain, "__connect-offsets")
	p.want(0, "verified: 1 record in 2 topics", "status", "--verify", "--check")
	p.want(0, "topic __canary: it is left out.*promoted __connect-offsets", "promote", "--all")
}

// A new user lets `mirror start` follow `make run`.
func TestX36StartAfterMakeRun(t *testing.T) {
	ownSource(t)
	makefile, err := os.ReadFile("../../Makefile")
	must(t, err)
	var settings []string
	recipe := regexp.MustCompile(`(?m)^run:.*\n.*`).Find(makefile)
	for _, match := range regexp.MustCompile(`--set (\S+)`).FindAllSubmatch(recipe, -1) {
		settings = append(settings, string(match[1]))
	}
	p := &pair{t: t, src: newSource(t, 1), dst: newMillrace(t, 1, settings...)}
	p.want(0, "mirroring", "start", p.src.addrs[0])
}
