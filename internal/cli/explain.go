package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
)

func (a *diagnoseCommands) explainCommand() *cobra.Command {
	var tg target
	var read bool
	cmd := &cobra.Command{
		Use:   "explain KEY | STREAM POS",
		Short: "Show why an object exists or where a row is stored",
		Long: "For an object KEY, shows what references it, its pending tasks, and what happens to it next and when.\n\n" +
			"For a row, shows which object holds it and how it got there, or what deleted it. POS is first, last (or tip), SEQ, " +
			"EPOCH.SEQ or a token such as e1.t3.4711.\n\n" +
			"Changes nothing. Exits 3 if rows are missing or corrupt, and 1 if there is nothing to explain.",
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			q := broker.Question{Key: args[0], Read: read}
			if len(args) == 2 {
				q = broker.Question{Stream: args[0], Pos: args[1], Read: read}
			}
			e, err := a.explain(cmd.Context(), tg, q)
			if err != nil {
				return err
			}
			if err := a.printText(e); err != nil {
				return err
			}
			if e.Situation.Bad() {
				return &exitError{code: exitDamage}
			}
			return nil
		},
	}
	tg = newTarget(cmd.Flags())
	cmd.Flags().BoolVar(&read, "read", false, "also read the row from its object to verify it")
	return cmd
}

func (a *diagnoseCommands) explain(ctx context.Context, tg target, q broker.Question) (e *check.Explanation, err error) {
	if tg.at.server != "" {
		e = &check.Explanation{}
		return e, a.withTarget(ctx, tg, node.ModeRead, func(c *client.Client) error { return c.Explain(ctx, client.Question(q), e) })
	}
	t, err := tg.backend.open(ctx, a.app, node.ModeRead)
	if err != nil {
		return nil, err
	}
	defer func() { err = closing(err, t) }()
	b, err := broker.New(t.Node, broker.RoleCommand, broker.Options{})
	if err != nil {
		return nil, err
	}
	return b.As(broker.Caller{}).Explain(ctx, q)
}
