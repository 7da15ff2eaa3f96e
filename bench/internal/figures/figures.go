// Package figures is the file in which bench/cluster saves what it has measured, and from which bench/pages writes the manual's tables.
package figures

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
)

// Run holds the figures of one run of bench/cluster.
type Run struct {
	Setup Setup    `json:"setup"`
	Kafka string   `json:"kafka,omitempty"` // Its version and its Java's, if it took part.
	Notes []string `json:"notes,omitempty"`
	// Values has each repeat's value, by figure and then by system.
	Values map[string]map[string][]float64 `json:"values"`
}

// Setup is what the runs on one page must have in common.
type Setup struct {
	Build string `json:"build"` // The version and the commit of millrace.
	Host  string `json:"host"`
}

// Save writes the run to a file.
func (r *Run) Save(path string) error {
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o644)
}

// Load reads a file that Save has written.
func Load(path string) (*Run, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	r := &Run{}
	if err := json.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("%s is no file of bench-cluster's -save: %w", path, err)
	}
	return r, nil
}

// Add takes over the setup, the notes and the values of another run.
func (r *Run) Add(other *Run) {
	r.Setup = other.Setup
	r.Kafka = cmp.Or(other.Kafka, r.Kafka)
	r.Notes = append(r.Notes, other.Notes...)
	for figure, bySystem := range other.Values {
		for system, values := range bySystem {
			r.Append(figure, system, values)
		}
	}
}

// Append adds further repeats of a figure.
func (r *Run) Append(figure, system string, values []float64) {
	if r.Values == nil {
		r.Values = map[string]map[string][]float64{}
	}
	if r.Values[figure] == nil {
		r.Values[figure] = map[string][]float64{}
	}
	r.Values[figure][system] = append(r.Values[figure][system], values...)
}
