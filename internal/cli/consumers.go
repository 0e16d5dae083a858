package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/segment"
)

func (a *rowCommands) consumersCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use:   "consumers",
		Short: "Manage durable consumers and read rows through them",
		Long: "A consumer is a named cursor on one shard. The cursor is the last acknowledged position and survives restarts and " +
			"takeovers. Shard retention waits for it; retention rules by prefix do not. To consume one stream, see consume.\n\n" +
			"Requests go to the shard's owner, found through the catalog or --server. Exit code 5 means that no writer is serving the" +
			" shard.\n\n" +
			"After a change of shard count, pull returns the remaining rows of earlier epochs first, and lag includes them. " +
			"Use --epoch to work on one epoch only.",
	}, a.consumersLs(), a.consumersCreate(), a.consumersAck(), a.consumersRm(), a.consumersPull())
}

// parseShard reads SHARD.
func parseShard(text string) (segment.Shard, error) {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0, usage("shard %q: use a shard number, starting at 0", text)
	}
	return segment.Shard(n), nil
}

// parseConsumer reads SHARD NAME.
func parseConsumer(args []string) (segment.Shard, error) {
	shard, err := parseShard(args[0])
	if err != nil {
		return 0, err
	}
	return shard, segment.CheckConsumer(args[1])
}

// consumerCommand is a command on one consumer that answers with it.
func (a *rowCommands) consumerCommand(cmd *cobra.Command, s *shardFlags, call consumerCall, done func(client.MadeConsumer) string) *cobra.Command {
	s.register(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		shard, err := parseConsumer(args)
		if err != nil {
			return err
		}
		return a.withOwner(cmd, s, shard, func(ctx context.Context, c *client.Client) error {
			got, err := call(ctx, c, s.chain(shard), args)
			if err != nil {
				return err
			}
			if a.json {
				return a.printJSON(got)
			}
			_, err = fmt.Fprintf(a.out, "consumer %s of shard %d: %s, cursor %d, %s behind\n", printable.Name(got.Name), shard, done(got), got.Cursor, countOf(got.Lag, "row"))
			return err
		})
	}
	return cmd
}

// consumerCall asks for one; args are SHARD NAME and what else there is.
type consumerCall func(ctx context.Context, c *client.Client, chain segment.Chain, args []string) (client.MadeConsumer, error)

func (a *rowCommands) consumersLs() *cobra.Command {
	s := shardFlags{readOnly: true}
	cmd := &cobra.Command{
		Use: "ls SHARD", Short: "List a shard's consumers with their cursors and lag", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			shard, err := parseShard(args[0])
			if err != nil {
				return err
			}
			return a.withOwner(cmd, &s, shard, func(ctx context.Context, c *client.Client) error {
				list, err := c.Consumers(ctx, s.chain(shard))
				if err != nil {
					return err
				}
				return a.printConsumers(list)
			})
		},
	}
	s.register(cmd.Flags())
	return cmd
}

func (a *rowCommands) printConsumers(list []client.Consumer) error {
	if a.json {
		return a.printJSON(list)
	}
	rows := [][]string{{"SHARD", "CONSUMER", "CURSOR", "ROWS BEHIND"}}
	for _, c := range list {
		rows = append(rows, []string{num(c.Shard), c.Name, num(c.Cursor), countText(int64(c.Lag))})
	}
	return table(a.out, rows)
}

func (a *rowCommands) consumersCreate() *cobra.Command {
	var s shardFlags
	var after string
	cmd := a.consumerCommand(&cobra.Command{
		Use: "create SHARD NAME", Short: "Create a consumer if it does not exist",
		Long: "The consumer starts at the oldest retained row, or after the position in --after. A position outside the shard's rows is" +
			" clamped, and the output reports this. An existing consumer is unchanged.",
		Args: cobra.ExactArgs(2),
	}, &s, func(ctx context.Context, c *client.Client, chain segment.Chain, args []string) (client.MadeConsumer, error) {
		return c.CreateConsumer(ctx, chain, args[1], after)
	}, func(c client.MadeConsumer) string { return standing(c, after) })
	cmd.Flags().StringVar(&after, "after", "", "start after this sequence number or token (default: start at the oldest row)")
	return cmd
}

// standing says why a consumer stands where it does.
func standing(c client.MadeConsumer, after string) string {
	switch {
	case c.Stood && after != "":
		return fmt.Sprintf("already exists (--after %s was ignored; use ack to move it)", after)
	case c.Stood:
		return "already exists"
	case !c.Clamped:
		return "created"
	}
	// The writer read it as a position already.
	if p, err := broker.ParseAfter("--after", after, 0); err == nil && p.Seq < c.Cursor {
		return fmt.Sprintf("created, clamped to the oldest retained row (the rows following --after %s have expired)", after)
	}
	return fmt.Sprintf("created, clamped to the shard's last row (--after %s is beyond it)", after)
}

func (a *rowCommands) consumersAck() *cobra.Command {
	var s shardFlags
	cmd := a.consumerCommand(&cobra.Command{
		Use: "ack SHARD NAME POS", Short: "Acknowledge rows up to and including a position",
		Long: "POS is SEQ, EPOCH.SEQ or a token printed by pull. After a change of shard count, an ambiguous SEQ exits 2.\n\n" +
			"The cursor never moves backwards. With a token, the command exits 1" +
			" if the log diverged after a takeover, and prints where to resume.",
		Args: cobra.ExactArgs(3),
	}, &s, func(ctx context.Context, c *client.Client, chain segment.Chain, args []string) (client.MadeConsumer, error) {
		got, err := c.Ack(ctx, chain, args[1], args[2])
		return client.MadeConsumer{Consumer: got}, err
	}, func(client.MadeConsumer) string { return "acknowledged" })
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		epoch, err := ackEpoch(args[2])
		if err != nil {
			return err
		}
		if tok, err := segment.ParseToken(args[2]); err == nil {
			if _, shard, ok := tok.Term.SplitShard(); ok {
				args[0] = num(shard)
			}
		}
		if s.epoch == 0 {
			s.epoch = uint32(epoch) // the shard may not exist in the open epoch
		}
		return run(cmd, args)
	}
	return cmd
}

// ackEpoch validates a position and returns its epoch, or 0 for a bare seq.
func ackEpoch(text string) (segment.Epoch, error) {
	if _, err := strconv.ParseUint(text, 10, 64); err == nil {
		return 0, nil
	}
	if epoch, ok := strings.CutSuffix(text, ".0"); ok && !strings.HasPrefix(text, "e") {
		text = epoch + ".1" // like a bare 0, it acknowledges no row
	}
	p, err := position(nil, 0, "position", text)
	return p.Epoch, err
}

func (a *rowCommands) consumersRm() *cobra.Command {
	var s shardFlags
	cmd := &cobra.Command{
		Use: "rm SHARD NAME", Short: "Delete a consumer and its cursor",
		Long: "Rows that were kept only for this consumer may be deleted the next time retention runs.", Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			shard, err := parseConsumer(args)
			if err != nil {
				return err
			}
			return a.withOwner(cmd, &s, shard, func(ctx context.Context, c *client.Client) error {
				if err := c.RemoveConsumer(ctx, s.chain(shard), args[1]); err != nil {
					return err
				}
				if a.json {
					return a.printJSON(map[string]any{"shard": shard, "name": args[1], "status": "removed"})
				}
				_, err := fmt.Fprintf(a.out, "consumer %s of shard %d: removed\n", printable.Name(args[1]), shard)
				return err
			})
		},
	}
	s.register(cmd.Flags())
	return cmd
}

func (a *rowCommands) consumersPull() *cobra.Command {
	s := shardFlags{readOnly: true}
	var limit int
	cmd := &cobra.Command{
		Use: "pull SHARD NAME", Short: "Print the rows after a consumer's cursor",
		Long: "Prints each row's token, stream and payload, or one object per row with --json. The cursor does not move until you run " +
			"ack. Creates the consumer if it does not exist.",
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			shard, err := parseConsumer(args)
			if err != nil {
				return err
			}
			if limit < 1 || limit > httpapi.MaxPull {
				return usage("--limit %d: must be 1 to %d", limit, httpapi.MaxPull)
			}
			s.look = func(ctx context.Context, t *tier) error {
				return a.noteUnread(ctx, t, segment.Epoch(s.epoch), shard, args[1])
			}
			return a.withOwner(cmd, &s, shard, func(ctx context.Context, c *client.Client) error {
				out := newRowPrinter(a.app, a.json)
				for row, err := range c.Pull(ctx, s.chain(shard), args[1], limit) {
					if err != nil {
						_ = out.flush() // the error says more
						return err
					}
					token := ""
					if row.Term != 0 {
						token = row.Position()
					}
					if err := out.withToken(token, row.Stream, &coldload.Row{Epoch: row.Epoch, Row: row.Row}); err != nil {
						return err
					}
				}
				return out.flush()
			})
		},
	}
	s.register(cmd.Flags())
	cmd.Flags().IntVar(&limit, "limit", 1000, fmt.Sprintf("maximum number of rows, up to %d", httpapi.MaxPull))
	return cmd
}
