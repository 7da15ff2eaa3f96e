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
	// Compilers has the rows in which Kafka was not warm, with the percentage of its CPU time that its JIT compilers took.
	Compilers map[string]float64 `json:"compilers,omitempty"`

	// Values has each repeat's value, by figure and then by system.
	Values map[string]map[string][]float64 `json:"values,omitempty"`
	// Life has the values of bench-life, in the order of a record's life.
	Life []Sample `json:"life,omitempty"`
	// Better has the direction of each figure of both kinds.
	Better map[string]Direction `json:"better"`
}

// Direction says which values of a figure are better.
type Direction string

// The directions.
const (
	Unknown Direction = ""
	More    Direction = "more"
	Less    Direction = "less"
	Neither Direction = "neither" // The figure only helps to explain others.
)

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

// Add takes over the setup and all that was measured of another run.
func (r *Run) Add(other *Run) {
	r.Setup = other.Setup
	r.Kafka = cmp.Or(other.Kafka, r.Kafka)
	r.Notes = append(r.Notes, other.Notes...)
	r.Life = append(r.Life, other.Life...)
	for row, percent := range other.Compilers {
		r.NotWarm(row, percent)
	}
	for figure, better := range other.Better {
		r.Direct(figure, better)
	}
	for figure, bySystem := range other.Values {
		for system, values := range bySystem {
			r.Append(figure, system, values)
		}
	}
}

// NotWarm adds a row to Compilers.
func (r *Run) NotWarm(row string, percent float64) {
	if r.Compilers == nil {
		r.Compilers = map[string]float64{}
	}
	r.Compilers[row] = percent
}

// Direct sets the direction of a figure.
func (r *Run) Direct(figure string, better Direction) {
	if r.Better == nil {
		r.Better = map[string]Direction{}
	}
	r.Better[figure] = better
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
