package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// The statuses of a case, beside "skipped".
const (
	passed = "passed"
	failed = "failed"
)

// caseResult is the outcome of one invocation of a test method, as harness/common/Reporter.java sends it.
type caseResult struct {
	Index   int // from 1, or 0 if the method has no parameters
	Status  string
	Seconds float64
	Errors  []string `json:",omitempty"`
	Notes   []string `json:",omitempty"` // what the harness saw that may explain a failure
	Retried bool     `json:",omitempty"` // whether an earlier try of this run gave an unexpected result
}

func (r caseResult) name(method string) string {
	if r.Index == 0 {
		return method
	}
	return fmt.Sprintf("%s[%d]", method, r.Index)
}

// classResult is what is known of one class. It is saved after each method, so that a run can be resumed.
type classResult struct {
	class    class
	Complete bool                    // whether Methods names all methods of the class
	Methods  map[string][]caseResult // nil for a method that has not run
}

func (r *classResult) load(file string) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if err := json.Unmarshal(text, r); err != nil {
		return fmt.Errorf("read %s: %w", file, err)
	}
	return nil
}

func (r *classResult) save(file string) error {
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(file+".new", text, 0o644); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}
