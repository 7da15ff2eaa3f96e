package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/scram"
	"millrace/internal/escape"
)

const scramIterations = 4096

// parentCommand returns a command that only groups other commands.
func parentCommand(name, short string, children ...*cobra.Command) *cobra.Command {
	var names []string
	for _, child := range children {
		names = append(names, child.Name())
	}
	cmd := &cobra.Command{Use: name, Short: short, Args: noArgs,
		RunE: func(*cobra.Command, []string) error {
			return usagef("name a subcommand: %s", strings.Join(names, ", "))
		}}
	cmd.AddCommand(children...)
	return cmd
}

func (a *App) userCommand() *cobra.Command {
	return parentCommand("user", "Create, list and delete users, and change their passwords",
		a.userSetCommand("create", "Create a user", false), a.userSetCommand("passwd", "Change a user's password", true),
		a.userListCommand(), a.userDeleteCommand())
}

func oneUser(cmd *cobra.Command, args []string) error {
	if len(args) != 1 || args[0] == "" {
		return usagef("name one user, and no password: %s NAME", cmd.CommandPath())
	}
	return nil
}

// checkUserName refuses names that would be ambiguous in ACLs, or that clients could not log in with.
func checkUserName(name string) error {
	switch {
	case name == "*", name == "ANONYMOUS":
		return usagef("in ACLs, * stands for all users and ANONYMOUS for clients without a login: choose another name")
	case strings.HasPrefix(name, "User:"):
		return usagef("name the user without User:, a prefix that only ACLs and super.users use")
	case !utf8.ValidString(name), strings.ContainsFunc(name, unicode.IsControl):
		return usagef("user name %q must be UTF-8 without control characters", name)
	}
	return nil
}

func (a *App) userSetCommand(verb, short string, exists bool) *cobra.Command {
	var flags clientFlags
	var passwordFile string
	cmd := &cobra.Command{
		Use: verb + " NAME", Short: short, Args: oneUser,
		Long: short + `. The password is asked for at the terminal, or read from standard input or --password-file.
It works with SCRAM-SHA-256, SCRAM-SHA-512 and PLAIN.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkUserName(args[0]); err != nil && !exists {
				return err
			}
			password, err := a.readPassword(passwordFile)
			if err != nil {
				return err
			}
			return flags.admin(cmd.Context(), func(ctx context.Context, s *session) error {
				if err := s.setPassword(ctx, args[0], password, exists); err != nil {
					return fmt.Errorf("user %s: %w", args[0], err)
				}
				if exists {
					escape.Fprintf(a.Out, "changed the password of user %s\n", args[0])
				} else {
					escape.Fprintf(a.Out, "created user %s\n", args[0])
				}
				return nil
			})
		},
	}
	flags.addLocal(cmd)
	cmd.Flags().StringVar(&passwordFile, "password-file", "", "`FILE` whose only line is the password")
	return cmd
}

var errNoUser = errors.New("there is no such user; see `millrace user list`")

func (s *session) setPassword(ctx context.Context, name, password string, exists bool) error {
	switch found, err := s.users(ctx, name); {
	case err != nil:
		return err
	case exists && len(found) == 0:
		return errNoUser
	case !exists && len(found) > 0:
		return errors.New("it already exists; `millrace user passwd` changes its password")
	}
	return s.storePassword(ctx, name, password)
}

// storePassword sets the password for both mechanisms, so that no old one keeps working.
func (s *session) storePassword(ctx context.Context, name, password string) error {
	// A request may change only one credential of a user.
	for i, m := range []scram.Mechanism{scram.SHA256, scram.SHA512} {
		salt := []byte(rand.Text())
		upsertion := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: name, Mechanism: int8(m), Iterations: scramIterations,
			Salt: salt, SaltedPassword: m.Salted(password, salt, scramIterations),
		}
		err := s.alterUser(ctx, &kmsg.AlterUserSCRAMCredentialsRequest{
			Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{upsertion},
		})
		if err != nil && i > 0 {
			return fmt.Errorf("%w; the password is not set for %s, so run `millrace user passwd`", err, m)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (s *session) alterUser(ctx context.Context, req *kmsg.AlterUserSCRAMCredentialsRequest) error {
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return err
	}
	for _, r := range resp.Results {
		err = cmp.Or(err, refusal(r.ErrorCode, r.ErrorMessage))
	}
	return err
}

type userRow struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
}

// users returns those of the named users that exist, or all.
func (s *session) users(ctx context.Context, names ...string) ([]userRow, error) {
	req := &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{}}
	for _, name := range names {
		req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	rows, err := []userRow{}, refusal(resp.ErrorCode, resp.ErrorMessage)
	for _, r := range resp.Results {
		if r.ErrorCode == kerr.ResourceNotFound.Code {
			continue
		}
		row := userRow{User: r.User}
		for _, info := range r.CredentialInfos {
			row.Mechanisms = append(row.Mechanisms, scram.Mechanism(info.Mechanism).String())
		}
		rows, err = append(rows, row), cmp.Or(err, refusal(r.ErrorCode, r.ErrorMessage))
	}
	slices.SortFunc(rows, func(a, b userRow) int { return strings.Compare(a.User, b.User) })
	return rows, err
}

func (a *App) userListCommand() *cobra.Command {
	var flags clientFlags
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list", Short: "List users", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.admin(cmd.Context(), func(ctx context.Context, s *session) error {
				rows, err := s.users(ctx)
				if err != nil {
					return err
				}
				if asJSON {
					return a.printJSON(rows)
				}
				return a.table(func(w *tabwriter.Writer) {
					fmt.Fprintln(w, "USER\tMECHANISMS")
					for _, r := range rows {
						escape.Fprintf(w, "%s\t%s\n", r.User, strings.Join(r.Mechanisms, ","))
					}
				})
			})
		},
	}
	flags.addLocal(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func (a *App) userDeleteCommand() *cobra.Command {
	var flags clientFlags
	cmd := &cobra.Command{
		Use: "delete NAME", Short: "Delete a user and close its connections; its ACLs and quotas remain", Args: oneUser,
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.admin(cmd.Context(), func(ctx context.Context, s *session) error {
				if flags.user == args[0] {
					return fmt.Errorf("user %s is this command's login, which would be cut off halfway: "+
						"use another user, or --data-dir on a broker's host", args[0])
				}
				if err := s.deleteUser(ctx, args[0]); err != nil {
					return fmt.Errorf("user %s: %w", args[0], err)
				}
				escape.Fprintf(a.Out, "deleted user %s\n", args[0])
				return nil
			})
		},
	}
	flags.addLocal(cmd)
	return cmd
}

func (s *session) deleteUser(ctx context.Context, name string) error {
	found, err := s.users(ctx, name)
	if err == nil && len(found) == 0 {
		err = errNoUser
	}
	for i := 0; err == nil && i < len(found[0].Mechanisms); i++ {
		mechanism := int8(scram.Named(found[0].Mechanisms[i]))
		err = s.alterUser(ctx, &kmsg.AlterUserSCRAMCredentialsRequest{
			Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: name, Mechanism: mechanism}},
		})
	}
	return err
}

// warnOfUnknownUsers points out likely typos. It is silent where the client may not list users.
func (a *App) warnOfUnknownUsers(ctx context.Context, s *session, names ...string) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if name == "*" || name == "ANONYMOUS" || strings.Contains(name, "=") { // = marks a certificate's subject
			continue
		}
		if found, err := s.users(ctx, name); err == nil && len(found) == 0 {
			escape.Fprintf(a.Err,
				"warning: user %s is not in `millrace user list`: check the name, unless it logs in by certificate or token\n", name)
		}
	}
}
