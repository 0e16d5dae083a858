package cli

import (
	"bufio"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/timetext"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// bulkDelete holds the flags of rm --prefix.
type bulkDelete struct {
	client.DeleteOptions
	prefix string
	yes    bool
}

func (a *deleteCommands) rmPrefix(ctx context.Context, tg target, f bulkDelete) error {
	if err := streamops.CheckDeletePrefix(f.prefix); err != nil {
		return usage("--prefix: %w", err)
	}
	a.warnIfWildcard(f.prefix)
	run := func(o client.DeleteOptions) (got client.PrefixDeleted, err error) {
		mode := node.ModeWrite
		if o.DryRun {
			mode = node.ModeRead
		}
		err = a.runDeletion(ctx, tg, mode, deletion{
			dryRun: f.DryRun, prefix: f.prefix,
			here: func(s *broker.Session, _ []catalog.Topology) error {
				done, err := s.DeletePrefix(ctx, broker.PrefixDelete{Prefix: f.prefix, DryRun: o.DryRun, Purge: o.Purge, Reference: o.Reference, Force: f.Force || f.DryRun})
				got = client.PrefixDeleted{
					Prefix: f.prefix, Streams: done.Streams, Sample: done.Sample, LimitedTo: done.LimitedTo,
					DryRun: o.DryRun, Purging: o.Purge && !o.DryRun, Receipt: done.Receipt, SkippedShards: done.Skipped,
				}
				return err
			},
			atServer: func(c *client.Client) (err error) {
				got, err = c.DeletePrefix(ctx, f.prefix, o)
				return err
			},
		})
		return got, err
	}
	if f.DryRun || !f.yes {
		found, err := run(client.DeleteOptions{DryRun: true, Purge: f.Purge, Reference: f.Reference})
		if err != nil {
			return err
		}
		if len(found.SkippedShards) > 0 {
			a.warnIncomplete(fmt.Errorf("the writers of shards %v could not be asked", found.SkippedShards))
		}
		matchesNothing := found.Streams == 0 && len(found.SkippedShards) == 0
		if f.DryRun || matchesNothing && !f.Purge {
			return printResult(a.app, found, describeMatches(found)+"Nothing was deleted.")
		}
		fmt.Fprint(a.err, describeMatches(found))
		if err := a.showPrefixSize(ctx, tg, f.prefix); err != nil {
			return err
		}
		question := "Permanently delete " + countOf(found.Streams, "stream") + "?"
		if matchesNothing {
			question = "Permanently erase the prefix from events?"
		}
		if !a.confirmed(ctx, question) {
			return usage("nothing was deleted: answer y, or pass --yes")
		}
	}
	done, err := run(f.DeleteOptions)
	if err != nil {
		return err
	}
	a.reportTaken(done.SkippedShards)
	text := fmt.Sprintf("Deleted %s with prefix %q.", countOf(done.Streams, "stream"), f.prefix)
	if done.Purging && done.Streams > 0 {
		text += " The purge is scheduled; see strandline status."
	}
	if done.Purging {
		text += a.purgeNotice(ctx, tg, done.Receipt)
	}
	if len(done.LimitedTo) > 0 {
		text += "\n" + tokenLimitText(done.LimitedTo)
	}
	if len(done.LimitedTo) > 0 && done.Receipt != "" {
		text += fmt.Sprintf("\nThe receipt will end as partial. To complete it, repeat the command with --reference %s and a token that covers the whole prefix.", done.Receipt)
	}
	return printResult(a.app, done, text)
}

func tokenLimitText(limitedTo []string) string {
	return fmt.Sprintf("The token covers only %s, so any other streams with the prefix are kept.", printable.List(limitedTo))
}

func describeMatches(d client.PrefixDeleted) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Prefix %q matches %s.\n", d.Prefix, countOf(d.Streams, "stream"))
	if len(d.LimitedTo) > 0 {
		fmt.Fprintln(&b, tokenLimitText(d.LimitedTo))
	}
	for _, name := range d.Sample {
		fmt.Fprintf(&b, "  %s\n", printable.Name(name))
	}
	if more := d.Streams - len(d.Sample); more > 0 {
		fmt.Fprintf(&b, "  and %s more\n", countText(int64(more)))
	}
	return b.String()
}

// confirmed asks a question. The end of the input, or a signal, means no.
func (a *app) confirmed(ctx context.Context, question string) bool {
	fmt.Fprintf(a.err, "%s [y/N] ", question)
	answer := make(chan string, 1)
	go func() { // a read of standard input cannot be interrupted
		lines := bufio.NewScanner(a.in)
		lines.Scan()
		answer <- strings.ToLower(strings.TrimSpace(lines.Text()))
	}()
	select {
	case text := <-answer:
		if !isTerminal(a.in) {
			fmt.Fprintln(a.err)
		}
		return text == "y" || text == "yes"
	case <-ctx.Done():
		return false
	}
}

func (a *deleteCommands) trimBefore(ctx context.Context, tg target, stream string, c consent, o client.TrimOptions) error {
	text, yes := c.age, c.yes
	before, err := a.moment("--before", text)
	if err = firstOf(err, segment.CheckStream(stream)); err != nil {
		return err
	}
	if age, err := timetext.ParseDuration(strings.TrimPrefix(text, "-")); err == nil {
		if err := a.confirmTrim(ctx, tg, c, stream, age); err != nil {
			return err
		}
	} else if err := a.confirmTrimAtDate(ctx, tg, yes, stream, before); err != nil {
		return err
	}
	var got client.Trimmed
	err = a.runDeletion(ctx, tg, node.ModeWrite, deletion{
		here: func(s *broker.Session, _ []catalog.Topology) error {
			done, err := s.TrimBefore(ctx, stream, before, broker.DeleteOptions{Purge: o.Purge, Reference: o.Reference})
			got = client.Trimmed{Stream: stream, LiveFrom: client.Position(done.LiveFrom), Unchanged: done.Unchanged, Purging: o.Purge, Receipt: done.Receipt}
			return err
		},
		atServer: func(c *client.Client) (err error) {
			got, err = c.TrimBeforeWith(ctx, stream, before, o)
			return err
		},
	})
	if err != nil {
		return explainMissing(stream, err)
	}
	return a.printTrimmed(ctx, tg, got, fmt.Sprintf("%s: nothing was deleted; the stream does not start with a row older than %s",
		printable.Name(stream), before.UTC().Format(time.RFC3339)))
}
