package routine

import (
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// finding is an error that a client was sent, or a fault in its records.
type finding struct {
	client, step string

	api, code string // of an error
	version   int16

	fault   string // such as "producer loses"
	example string
}

func (f finding) String() string {
	if f.fault != "" {
		return fmt.Sprintf("%s, %s: the %s: %s", f.step, f.client, f.fault, f.example)
	}
	return fmt.Sprintf("%s, %s: %s v%d got %s", f.step, f.client, f.api, f.version, f.code)
}

// findings collects each finding once. It is safe for concurrent use.
type findings struct {
	mu   sync.Mutex
	step string
	list []finding
}

// begin names the step of the findings that follow.
func (fs *findings) begin(step string) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.step = step
}

func (fs *findings) noteError(r request, code string) {
	fs.note(finding{client: r.client, api: kmsg.NameForKey(r.key), code: code, version: r.version})
}

// noteFaults takes an example of each kind of fault. The role is "producer" or "consumer".
func (fs *findings) noteFaults(role, client string, faults map[string]string) {
	for kind, example := range faults {
		fs.note(finding{client: client, fault: role + " " + kind, example: example})
	}
}

func (fs *findings) note(f finding) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	f.step = fs.step
	if !slices.Contains(fs.list, f) {
		fs.list = append(fs.list, f)
	}
}

func (fs *findings) all() []finding {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return slices.Clone(fs.list)
}
