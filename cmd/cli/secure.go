package cli

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/secure"
	"millrace/internal/escape"
)

const secureHelp = `Write what a secured broker or cluster needs: a certificate authority, certificates for one year, broker settings with
TLS, SCRAM logins and ACLs, and admin.properties with the random password of the super user admin.

Only --renew replaces files. Running brokers pick up a renewed broker.pem within 10 seconds. To add a node, repeat
--cluster with the new address at the end.`

func secureCommand(a *base.App) *cobra.Command {
	var (
		dir, client    string
		hosts, cluster []string
		port           int
		renew, mqtt    bool
	)
	cmd := &cobra.Command{
		Use: "secure", Short: "Write certificates and settings for a secured broker or cluster", Long: secureHelp, Args: base.NoArgs,
		Example: `  millrace secure --host broker1.example.org
  millrace secure --cluster a.example.org,b.example.org,c.example.org
  millrace secure --renew`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := base.RefuseEmpty(cmd, "dir", "client"); err != nil {
				return err
			}
			names, err := secure.ParseHosts(hosts)
			if err != nil {
				return base.Usagef("--host: %w", err)
			}
			d := &secure.Directory{Path: dir, Wrote: func(path, what string) { escape.Fprintf(a.Out, "wrote %-32s %s\n", path, what) }}
			switch {
			case renew:
				return d.Renew(names)
			case client != "":
				return d.AddClient(client)
			}
			nodes, err := secure.Plan(names, cluster, port)
			if err != nil {
				return base.Usagef("%w", err)
			}
			for i := range nodes {
				nodes[i].MQTT = mqtt
			}
			nodes, err = d.Create(nodes)
			if err == nil {
				printNextSteps(a, dir, nodes)
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&hosts, "host", nil, "`NAME` or address by which clients reach the broker; "+
		"further names, and all names given with --cluster or --renew, are added to the certificates")
	f.StringArrayVar(&cluster, "cluster", nil, "the nodes' peer addresses, as `HOST[:PORT],...`")
	f.IntVar(&port, "port", 9092, "port for clients; nodes on the same host take the next unused ones")
	f.BoolVar(&mqtt, "mqtt", false, "also serve MQTT, over TLS on port 8883 and over secure WebSocket on 8884")
	f.StringVar(&dir, "dir", "secure", "directory to write to")
	f.BoolVar(&renew, "renew", false, "replace the brokers' and clients' certificates with new ones from the same authority")
	f.StringVar(&client, "client", "", "issue a client certificate with the subject CN=`NAME`")
	cmd.MarkFlagsMutuallyExclusive("renew", "client", "cluster")
	cmd.MarkFlagsMutuallyExclusive("renew", "client", "port")
	cmd.MarkFlagsMutuallyExclusive("renew", "client", "mqtt")
	cmd.MarkFlagsMutuallyExclusive("client", "host")
	return cmd
}

func printNextSteps(a *base.App, dir string, nodes []secure.Node) {
	path := func(parts ...string) string {
		p := filepath.Join(dir, filepath.Join(parts...))
		if strings.ContainsAny(p, " '\"$`&;|<>()*?#") {
			return "'" + strings.ReplaceAll(p, "'", `'"'"'`) + "'"
		}
		return p
	}
	if nodes[0].Dir == "" {
		fmt.Fprintln(a.Out, "\nStart the broker:")
	} else {
		fmt.Fprintln(a.Out, "\nCopy each node's directory to its host, and start the nodes:")
	}
	for _, n := range nodes {
		escape.Fprintf(a.Out, "  millrace serve --config %s\n", path(n.Dir, secure.BrokerProperties))
	}
	escape.Fprintf(a.Out, "Then try:\n  millrace topic list --client-config %s\n", path(secure.AdminProperties))
	escape.Fprintf(a.Out, "The admin page at https://%s accepts the user and password of that file.\n", nodes[0].AdminAddress())
	if mqtts, wss := nodes[0].MQTTAddresses(); nodes[0].MQTT {
		escape.Fprintf(a.Out, "MQTT clients trust %s and log in at mqtts://%s or wss://%s.\n", path("ca.pem"), mqtts, wss)
	}
}
