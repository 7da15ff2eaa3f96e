package cli

import (
	"context"
	"fmt"
	"text/tabwriter"

	"millrace/cmd/cli/base"
	"millrace/cmd/offline"
	"millrace/internal/escape"
	"millrace/meta/config"
)

// printConfig lists every setting of the broker.
func printConfig(ctx context.Context, a *base.App, loaded *config.Broker, asJSON bool) error {
	for _, n := range loaded.Notices {
		escape.Fprintf(a.Err, "warning: %s\n", n.String())
	}
	rows := loaded.Rows(offline.StoredSettings(ctx, loaded))
	if !asJSON {
		return a.Table(func(w *tabwriter.Writer) {
			fmt.Fprintln(w, "SETTING\tVALUE\tDEFAULT\tSOURCE\tEFFECT\tMEANING")
			for _, r := range rows {
				escape.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", r.Name, base.Dash(r.Value), base.Dash(r.Default), r.Source, r.Effect, r.Doc)
			}
		})
	}
	type row struct {
		Name    string `json:"name"`
		Value   string `json:"value"`
		Default string `json:"default"`
		Source  string `json:"source"`
		Effect  string `json:"effect"`
		Meaning string `json:"meaning"`
	}
	list := make([]row, len(rows))
	for i, r := range rows {
		list[i] = row{r.Name, r.Value, r.Default, r.Source, r.Effect, r.Doc}
	}
	return a.PrintJSON(list)
}
