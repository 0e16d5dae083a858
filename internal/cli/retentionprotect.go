package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/node"
)

func (a *deleteCommands) retentionProtect() *cobra.Command {
	cmd := &cobra.Command{
		Use: "protect [PREFIX]", Short: "Protect matching streams from deletion, or list the protected prefixes",
		Long: "Every request to trim or delete a stream whose name starts with PREFIX is then refused, even with --force. Retention still applies. " +
			"The name of an unprotected topic is refused. To protect a topic, use strandline topics alter TOPIC --set deletion.protection=true.",
		Args: cobra.MaximumNArgs(1),
	}
	tg := newTarget(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return a.listProtected(cmd.Context(), tg)
		}
		a.warnIfWildcard(args[0])
		return a.setProtection(cmd.Context(), tg, prefixProtection{Prefix: args[0], Protected: true})
	}
	return cmd
}

func (a *deleteCommands) retentionUnprotect() *cobra.Command {
	cmd := &cobra.Command{
		Use: "unprotect PREFIX", Short: "Turn off the deletion protection of a prefix",
		Long: "Its streams stay protected if another protected prefix matches them, or if their topic has deletion.protection=true.",
		Args: cobra.ExactArgs(1),
	}
	tg := newTarget(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.setProtection(cmd.Context(), tg, prefixProtection{Prefix: args[0]})
	}
	return cmd
}

// prefixProtection is what protect and unprotect print with --json.
type prefixProtection struct {
	Prefix    string `json:"prefix"`
	Protected bool   `json:"protected"`
}

func (a *deleteCommands) setProtection(ctx context.Context, tg target, p prefixProtection) error {
	return a.withTarget(ctx, tg, node.ModeWrite, func(c *client.Client) error {
		if err := c.SetProtection(ctx, p.Prefix, p.Protected); err != nil {
			return err
		}
		if !p.Protected {
			return printResult(a.app, p, fmt.Sprintf("Turned off the deletion protection of prefix %q.", p.Prefix))
		}
		return printResult(a.app, p, fmt.Sprintf("Protected the streams with prefix %q from deletion. Retention still applies.", p.Prefix))
	})
}

func (a *deleteCommands) listProtected(ctx context.Context, tg target) error {
	return a.withTarget(ctx, tg, node.ModeRead, func(c *client.Client) error {
		prefixes, err := c.ProtectedPrefixes(ctx)
		if err != nil {
			return err
		}
		if a.json {
			return a.printJSON(prefixes)
		}
		rows := [][]string{{"PROTECTED PREFIX"}}
		for _, prefix := range prefixes {
			rows = append(rows, []string{cmp.Or(prefix, `"" (all streams)`)})
		}
		return table(a.out, rows)
	})
}
