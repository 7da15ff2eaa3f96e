package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"millrace/admin"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// topFlags holds the flags of top.
type topFlags struct {
	remote.AdminClient
	interval time.Duration
	rows     int
	asJSON   bool
	by, sort string
}

func topCommand(a *base.App) *cobra.Command {
	var flags topFlags
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Watch the busiest users, topics, clients and groups",
		Long: `Show who writes and reads the most, and the busiest topics and groups, for the whole cluster; and the clients of one
node. STORED is what a producer adds to each replica's disk. The view is refreshed every --interval until Ctrl-C. If the
output is not a terminal, it is shown once, after one interval. It comes from the broker's admin endpoint
(millrace.admin.listen), which is found through --broker or --client-config unless --admin names it. The environment's
` + remote.TokenVariable + ` is sent as its token. On a secured broker, --client-config gives the login.`,
		Example: "  millrace top\n  millrace top --by user --sort stored\n  millrace top --json --rows 3 | jq .topics",
		Args:    base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case flags.interval < time.Second:
				return base.Usagef("--interval %v must be 1s or more", flags.interval)
			case flags.Timeout <= 0:
				return base.Usagef("--timeout %v must be above zero", flags.Timeout)
			case flags.rows < 1 || flags.rows > 1000:
				return base.Usagef("--rows %d must be 1 to 1000", flags.rows)
			case !slices.Contains([]string{"all", "user", "client", "topic"}, flags.by):
				return base.Usagef("--by %q must be user, client, topic or all", flags.by)
			case !slices.Contains([]string{"rate", "stored", "fetched"}, flags.sort):
				return base.Usagef("--sort %q must be rate, stored or fetched", flags.sort)
			}
			if err := flags.Prepare(cmd, a.Environ); err != nil {
				return err
			}
			defer flags.HTTP.CloseIdleConnections()
			ctx, stop := base.Interruptible(cmd.Context())
			defer stop()
			return top(ctx, a, &flags)
		},
	}
	f := cmd.Flags()
	flags.AddFlags(cmd, remote.AdminTimeout)
	f.DurationVar(&flags.interval, "interval", 2*time.Second, "time between refreshes; rates are averaged over it")
	f.IntVar(&flags.rows, "rows", 10, "rows to show in each table")
	f.StringVar(&flags.by, "by", "all", "sum the traffic by user, client or topic; all divides it by the three")
	f.StringVar(&flags.sort, "sort", "rate", "order the traffic by stored or fetched bytes, or by their sum, rate")
	f.BoolVar(&flags.asJSON, "json", false, "print JSON, once")
	return cmd
}

// busiest is one snapshot of a broker's activity.
type busiest struct {
	Overview   admin.Overview     `json:"overview"`
	Figures    map[string]float64 `json:"figures"` // The latest row of /api/history, by column; -1 means unknown.
	Topics     []admin.TopicRow   `json:"topics"`
	Clients    []admin.ClientRow  `json:"clients"`
	Groups     []admin.GroupRow   `json:"groups"`
	MQTT       *admin.MQTTState   `json:"mqtt,omitempty"`
	Cluster    *clusterHealth     `json:"cluster,omitempty"`
	Traffic    *admin.Traffic     `json:"traffic,omitempty"`
	OldClients *admin.OldClients  `json:"old_clients,omitempty"`
	// ClusterFigures are Figures summed over the nodes.
	ClusterFigures map[string]float64 `json:"cluster_figures,omitempty"`

	standalone clusterHealth // Of a single broker only the damage is shown.
}

func top(ctx context.Context, a *base.App, flags *topFlags) error {
	look, err := flags.look(ctx)
	if err != nil {
		return err
	}
	live := a.OutTerminal && !flags.asJSON
	if live {
		fmt.Fprint(a.Out, "\x1b[?1049h")
		defer fmt.Fprint(a.Out, "\x1b[?1049l")
	}
	tick := time.NewTicker(flags.interval)
	defer tick.Stop()
	for {
		if live {
			if err := paint(a, look); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			if live {
				return nil
			}
			return errors.New("interrupted")
		case <-tick.C:
		}
		look, err = flags.look(ctx)
		if err != nil {
			if live && ctx.Err() != nil {
				return nil
			}
			return err
		}
		if flags.asJSON {
			return a.PrintJSON(look)
		}
		if !live {
			return look.write(a.Out)
		}
	}
}

// paint redraws the screen, truncating the output to the terminal's size.
func paint(a *base.App, look *busiest) error {
	width, height := 80, 24
	if out, ok := a.Out.(*os.File); ok {
		if w, h, err := term.GetSize(int(out.Fd())); err == nil && w > 0 && h > 0 {
			width, height = w, h
		}
	}
	var b bytes.Buffer
	if err := look.write(&b); err != nil {
		return err
	}
	lines := strings.Split(strings.TrimRight(b.String(), "\n"), "\n")
	lines = lines[:min(len(lines), height)]
	for i, line := range lines {
		if r := []rune(line); len(r) > width {
			lines[i] = string(r[:width])
		}
	}
	_, err := fmt.Fprint(a.Out, "\x1b[H\x1b[2J"+strings.Join(lines, "\r\n"))
	return err
}

// look fetches one snapshot from the admin API.
func (f *topFlags) look(ctx context.Context) (*busiest, error) {
	var out busiest
	var history admin.History
	var topics admin.List[admin.TopicRow]
	var clients admin.List[admin.ClientRow]
	var groups admin.List[admin.GroupRow]
	rows := "limit=" + strconv.Itoa(f.rows)
	if err := f.Ask(ctx, "overview", &out.Overview); err != nil {
		return nil, err
	}
	asks := map[string]any{"topics?sort=rate&" + rows: &topics, "groups?sort=rate&" + rows: &groups}
	if !out.Overview.Limited {
		recent := "history?after=" + strconv.FormatInt(time.Now().Add(-10*time.Second).UnixMilli(), 10)
		asks[recent] = &history
		asks["traffic?by="+f.by+"&sort="+f.sort+"&"+rows] = &out.Traffic
		asks["old-clients?"+rows] = &out.OldClients
		asks["clients?sort=processing&"+rows] = &clients
		if len(out.Overview.Brokers) > 1 && f.Ask(ctx, recent+"&scope=cluster", &history) == nil {
			out.ClusterFigures = latest(&history)
		}
		if len(out.Overview.Brokers) > 1 {
			asks["cluster"] = &out.Cluster
		} else {
			_ = f.Ask(ctx, "cluster", &out.standalone)
		}
		if out.Overview.MQTT {
			asks["mqtt?"+rows] = &out.MQTT
		}
	}
	for path, into := range asks {
		if err := f.Ask(ctx, path, into); err != nil {
			return nil, err
		}
	}
	out.Topics, out.Clients, out.Groups, out.Figures = topics.Rows, clients.Rows, groups.Rows, latest(&history)
	if !f.asJSON { // Scripts rely on getting the busiest.
		out.Groups = f.troubledFirst(ctx, groups.Rows)
	}
	return &out, nil
}

// troubledFirst puts the groups that are in trouble before the busiest, since one that is stuck has no rate at all.
func (f *topFlags) troubledFirst(ctx context.Context, busiest []admin.GroupRow) []admin.GroupRow {
	var worst admin.List[admin.GroupRow]
	_ = f.Ask(ctx, "groups?sort=verdict&limit="+strconv.Itoa(f.rows), &worst) // On a failure the busiest are shown.
	rows := slices.DeleteFunc(worst.Rows, func(g admin.GroupRow) bool { return !g.Trouble })
	if len(rows) == 0 {
		return busiest
	}
	for _, g := range busiest {
		if len(rows) < f.rows && !slices.ContainsFunc(rows, func(r admin.GroupRow) bool { return r.ID == g.ID }) {
			rows = append(rows, g)
		}
	}
	return rows
}

func latest(history *admin.History) map[string]float64 {
	figures := map[string]float64{}
	for i, name := range history.Columns {
		if n := len(history.Rows); n > 0 && i > 0 && i < len(history.Rows[n-1]) {
			figures[name] = history.Rows[n-1][i]
		}
	}
	return figures
}

func (b *busiest) writeSummary(out io.Writer) {
	o, figure := &b.Overview, func(name string) *float64 {
		if v, ok := b.Figures[name]; ok && v >= 0 {
			return &v
		}
		return nil
	}
	escape.Fprintf(out, "node %d, up %v, %s, %s, %s", o.NodeID, o.Now.Sub(o.Started).Round(time.Second), base.Count(int64(o.Topics), "topic"),
		base.Count(int64(o.Partitions), "partition"), base.Count(int64(o.Groups), "group"))
	if o.Limited {
		fmt.Fprint(out, "\nload and clients are left out: they need DESCRIBE on the cluster\n\n")
		return
	}
	escape.Fprintf(out, ", %s\n", base.Count(o.Connections, "connection"))
	if o.Health != "" {
		escape.Fprintf(out, "UNHEALTHY: %s\n", o.Health)
	}
	b.standalone.writeDamage(out)
	if b.Cluster != nil {
		b.Cluster.write(out, o.Health)
	}
	if all := b.ClusterFigures; len(all) > 0 {
		fmt.Fprintf(out, "all nodes: in %s/s, out %s/s\nthis node: ", base.Size(int64(all["produced_bytes_per_second"])),
			base.Size(int64(all["fetched_bytes_per_second"])))
	}
	fixed := func(v float64) string { return strconv.FormatFloat(v, 'f', 2, 64) }
	escape.Fprintf(out, "in %s/s, out %s/s, %s requests/s, produce p99 %s, %s CPUs, %s memory\n",
		sizeOf(figure("produced_bytes_per_second")), sizeOf(figure("fetched_bytes_per_second")), rateOf(figure("requests_per_second")),
		knownAs(figure("produce_p99_seconds"), milliseconds), knownAs(figure("cpus"), fixed), sizeOf(figure("memory_bytes")))
	if host, loop := figure("host_cpu_ratio"), figure("loop_ratio"); host != nil && loop != nil {
		fmt.Fprintf(out, "host CPU %.0f %% busy with all processes, busiest event loop %.0f %%\n", *host*100, *loop*100)
	}
	if m := b.MQTT; m != nil {
		escape.Fprintf(out, "MQTT: %s, %s (%d offline), %s, %d queued, lag %d, in %s/s, out %s/s\n",
			base.Count(m.Clients, "client"), base.Count(m.Sessions, "session"),
			m.OfflineSessions, base.Count(m.Subscriptions, "subscription"), m.Queued, m.Lag, rateOf(m.PublishedRate), rateOf(m.DeliveredRate))
		if m.OfflineSessions > 0 {
			fmt.Fprintf(out, "MQTT offline: %s, %d queued, lag %d (largest %d), %s past retention\n",
				base.Count(m.OfflineSubscriptions, "subscription"),
				m.OfflineQueued, m.OfflineLag, m.OfflineLagMax, base.Count(m.OfflineOvertaken, "session"))
		}
		if len(m.NodesMissing) > 0 {
			fmt.Fprintln(out, "MQTT: no response from the nodes", m.NodesMissing)
		}
	}
	fmt.Fprintln(out)
}

// write prints the snapshot as text.
func (b *busiest) write(out io.Writer) error {
	b.writeSummary(out)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	if b.Traffic != nil {
		writeTraffic(w, b.Traffic)
	}
	fmt.Fprintln(w, "TOPIC\tPARTITIONS\tOFFSETS\tON LEADERS\tRECORDS IN/S\tGROWTH/S")
	for _, t := range b.Topics {
		partitions, atLeast := strconv.Itoa(t.Partitions), ""
		if t.Unknown > 0 {
			partitions, atLeast = fmt.Sprintf("%d (%d unavailable)", t.Partitions, t.Unknown), ">="
		}
		escape.Fprintf(w, "%s\t%s\t%s%d\t%s%s\t%s\t%s\n",
			t.Name, partitions, atLeast, t.Offsets, atLeast, base.Size(t.Bytes), rateOf(t.InRate), sizeOf(t.GrowthRate))
	}
	if !b.Overview.Limited {
		fmt.Fprintln(w, "\nCLIENT\tADDRESS\tCONNECTIONS\tREQUESTS/S\tPRODUCED/S\tFETCHED/S\tPROCESSING/S")
	}
	for _, c := range b.Clients {
		escape.Fprintf(w, "%s\t%s\t%d\t%s\t%s\t%s\t%s\n", base.Dash(c.ID), c.Address, c.Connections,
			rateOf(c.RequestRate), sizeOf(c.ProducedRate), sizeOf(c.FetchedRate), knownAs(c.Processing, milliseconds))
	}
	if b.OldClients != nil && len(b.OldClients.Rows) > 0 {
		writeOldClients(w, b.OldClients, b.Overview.Now)
	}
	fmt.Fprintln(w, "\nGROUP\tSTATE\tMEMBERS\tLAG\tLAG GROWS/S\tCOMMITTED/S\tVERDICT\tBEHIND")
	for _, g := range b.Groups {
		escape.Fprintf(w, "%s\t%s\t%d\t%s\t%s\t%s\t%s\t%s\n", base.Dash(g.ID), g.State, g.Members, lagOf(&g), rateOf(g.LagRate), rateOf(g.ReadRate),
			base.Dash(verdictCell(&g.Status)), g.Behind())
	}
	if b.MQTT != nil {
		fmt.Fprintln(w, "\nMQTT SESSION\tSTATE\tADDRESS\tSUBSCRIPTIONS\tIN FLIGHT\tQUEUED\tLAG")
		for _, s := range b.MQTT.Rows {
			escape.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%d\t%d\n",
				s.ID, s.State, base.Dash(s.Address), s.Subscriptions, s.Inflight, s.Queued, s.Lag)
		}
	}
	return w.Flush()
}

func writeTraffic(w io.Writer, traffic *admin.Traffic) {
	fmt.Fprintln(w, "USER\tCLIENT\tTOPIC\tPRODUCED/S\tSTORED/S\tFETCHED/S\tSTORED\tFETCHED")
	for _, r := range traffic.Rows {
		escape.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", base.Dash(r.User), base.Dash(r.Client), base.Dash(r.Topic),
			sizeOf(r.ProducedRate), sizeOf(r.StoredRate), sizeOf(r.FetchedRate), base.Size(r.Stored), base.Size(r.Fetched))
	}
	if len(traffic.NodesMissing) > 0 {
		fmt.Fprintln(w, "no response from the nodes", traffic.NodesMissing)
	}
	fmt.Fprintln(w)
}

func writeOldClients(w io.Writer, old *admin.OldClients, now time.Time) {
	fmt.Fprintln(w, "\nOLD CLIENT\tUSER\tADDRESS\tAPI\tANSWER\tREQUESTS\tLAST")
	for _, r := range old.Rows {
		answer := "served"
		if r.Refused {
			answer = "REFUSED"
		}
		escape.Fprintf(w, "%s\t%s\t%s\t%s v%d\t%s\t%d\t%v ago\n", base.Dash(r.Client), base.Dash(r.User), r.Address, r.API, r.Version, answer,
			r.Requests, max(now.Sub(r.Last), 0).Round(time.Second))
	}
	if more := old.Total - len(old.Rows); more > 0 {
		fmt.Fprintf(w, "and %d more, which a higher --rows shows\n", more)
	}
}

func lagOf(g *admin.GroupRow) string {
	switch {
	case g.Lag == nil:
		return "unknown"
	case g.Unknown > 0:
		return fmt.Sprint(">=", *g.Lag)
	}
	return fmt.Sprint(*g.Lag)
}

// knownAs formats *v with format, or returns "-" if v is nil.
func knownAs(v *float64, format func(float64) string) string {
	if v == nil {
		return "-"
	}
	return format(*v)
}

func milliseconds(seconds float64) string {
	return strconv.FormatFloat(seconds*1000, 'f', 1, 64) + " ms"
}

func rateOf(r *float64) string {
	return knownAs(r, func(v float64) string { return strconv.FormatFloat(v, 'f', 0, 64) })
}

func sizeOf(r *float64) string {
	return knownAs(r, func(v float64) string { return base.Size(int64(v)) })
}
