package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// parentCommand returns a command that only groups other commands.
func parentCommand(name, short string, children ...*cobra.Command) *cobra.Command {
	var names []string
	for _, child := range children {
		names = append(names, child.Name())
	}
	cmd := &cobra.Command{Use: name, Short: short, Args: base.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return base.Usagef("name a subcommand: %s", strings.Join(names, ", "))
		}}
	cmd.AddCommand(children...)
	return cmd
}

func userCommand(a *base.App) *cobra.Command {
	return parentCommand("user", "Create, list and delete users, and change their passwords",
		userSetCommand(a, "create", "Create a user", false), userSetCommand(a, "passwd", "Change a user's password", true),
		userListCommand(a), userDeleteCommand(a))
}

func oneUser(cmd *cobra.Command, args []string) error {
	if len(args) != 1 || args[0] == "" {
		return base.Usagef("name one user, and no password: %s NAME", cmd.CommandPath())
	}
	return nil
}

// checkUserName refuses names that would be ambiguous in ACLs, or that clients could not log in with.
func checkUserName(name string) error {
	switch {
	case name == "*", name == "ANONYMOUS":
		return base.Usagef("in ACLs, * stands for all users and ANONYMOUS for clients without a login: choose another name")
	case strings.HasPrefix(name, "User:"):
		return base.Usagef("name the user without User:, a prefix that only ACLs and super.users use")
	case !utf8.ValidString(name), strings.ContainsFunc(name, unicode.IsControl):
		return base.Usagef("user name %q must be UTF-8 without control characters", name)
	}
	return nil
}

func userSetCommand(a *base.App, verb, short string, exists bool) *cobra.Command {
	var flags remote.Flags
	var passwordFile string
	cmd := &cobra.Command{
		Use: verb + " NAME", Short: short, Args: oneUser,
		Long: short + `. The password is asked for at the terminal, or read from standard input or --password-file.
It works with SCRAM-SHA-256, SCRAM-SHA-512 and PLAIN.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkUserName(args[0]); err != nil && !exists {
				return err
			}
			password, err := a.ReadPassword(passwordFile)
			if err != nil {
				return err
			}
			return flags.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
				if err := setPassword(ctx, s, args[0], password, exists); err != nil {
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
	flags.AddLocal(cmd)
	cmd.Flags().StringVar(&passwordFile, "password-file", "", "`FILE` whose only line is the password")
	return cmd
}

func setPassword(ctx context.Context, s *remote.Session, name, password string, exists bool) error {
	switch found, err := s.Users(ctx, name); {
	case err != nil:
		return err
	case exists && len(found) == 0:
		return remote.ErrNoUser
	case !exists && len(found) > 0:
		return errors.New("it already exists; `millrace user passwd` changes its password")
	}
	return s.StorePassword(ctx, name, password)
}

func userListCommand(a *base.App) *cobra.Command {
	var flags remote.Flags
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list", Short: "List users", Args: base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
				rows, err := s.Users(ctx)
				if err != nil {
					return err
				}
				if asJSON {
					return a.PrintJSON(rows)
				}
				return a.Table(func(w *tabwriter.Writer) {
					fmt.Fprintln(w, "USER\tMECHANISMS")
					for _, r := range rows {
						escape.Fprintf(w, "%s\t%s\n", r.User, strings.Join(r.Mechanisms, ","))
					}
				})
			})
		},
	}
	flags.AddLocal(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func userDeleteCommand(a *base.App) *cobra.Command {
	var flags remote.Flags
	cmd := &cobra.Command{
		Use: "delete NAME", Short: "Delete a user and close its connections; its ACLs and quotas remain", Args: oneUser,
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
				if flags.User == args[0] {
					return fmt.Errorf("user %s is this command's login, which would be cut off halfway: "+
						"use another user, or --data-dir on a broker's host", args[0])
				}
				if err := s.DeleteUser(ctx, args[0]); err != nil {
					return fmt.Errorf("user %s: %w", args[0], err)
				}
				escape.Fprintf(a.Out, "deleted user %s\n", args[0])
				return nil
			})
		},
	}
	flags.AddLocal(cmd)
	return cmd
}

// warnOfUnknownUsers points out likely typos. It is silent where the client may not list users.
func warnOfUnknownUsers(ctx context.Context, a *base.App, s *remote.Session, names ...string) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if name == "*" || name == "ANONYMOUS" || strings.Contains(name, "=") { // = marks a certificate's subject
			continue
		}
		if found, err := s.Users(ctx, name); err == nil && len(found) == 0 {
			escape.Fprintf(a.Err,
				"warning: user %s is not in `millrace user list`: check the name, unless it logs in by certificate or token\n", name)
		}
	}
}
