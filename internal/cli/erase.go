package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/streamops"
)

func (a *deleteCommands) eraseCommand() *cobra.Command {
	var f eraseFlags
	var b backendFlags
	var at clientFlags
	var registry registryFlag
	cmd := &cobra.Command{
		Use:   "erase {--stream STREAM | --prefix PREFIX | --topic TOPIC} MATCH...",
		Short: "Permanently delete the rows that match a field, text, key or position",
		Long: "Only rows that certainly match a value are deleted. The flags can be repeated, and all values cost one pass over the selection. " +
			"A file has one value per line, and - is standard input. The values are never stored or logged; those that match no row are reported by line number.\n\n" +
			"Each path of --where is a condition, and so are the texts and the keys. Any of its values meets a condition. Several conditions need --all or --any. Positions add their rows to the matches.\n\n" +
			"It covers every row that was acknowledged before it. Once it returns, no new read returns those rows, and all others keep their positions. " +
			"An auditor then removes the bytes from the bucket; see strandline receipts. If a compacted key's newest value is erased, so are its older ones.\n\n" +
			"On a terminal, it shows the count and asks first. Elsewhere it needs --yes. After an interruption, run the same command again.\n\n" +
			"Rows that may match, or cannot be read, are kept and listed. The exit code is then 3, and the receipt ends as partial. " +
			"Review them with --dry-run --show-rows. Then use the same --reference to erase them with --position, or to keep them with --keep-reviewed. " +
			"The exit code is also 3 if a limited token covers only a part of the prefix.\n\n" +
			"Nothing is deleted if a prefix, field or position names nothing, if a value is a placeholder such as - or NULL, if one value of a list matches most rows, " +
			"or if a flag's value has a comma or a semicolon and matches no row.",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 { // not quoted, because it may be part of a value
				return usage("erase takes only flags; quote a value that has spaces, and repeat a flag for each value")
			}
			return f.checkEmpty()
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			defer a.limitBatchMemory()()
			r, err := f.request(func(flag string) bool { return a.typed(cmd, flag) }, a.in)
			if err != nil {
				return err
			}
			if r.schemas, err = registry.open(); err != nil {
				return err
			}
			return a.erase(cmd.Context(), target{backend: &b, at: &at}, r, f.yes)
		},
	}
	f.register(cmd.Flags())
	cmd.Flags().Var(&registry, "schema-registry", registryHelp)
	b.register(cmd.Flags())
	at.register(cmd.Flags(), "", askServer)
	return cmd
}

func (a *deleteCommands) erase(ctx context.Context, tg target, r *eraseRequest, yes bool) error {
	if !r.DryRun && !yes {
		if err := a.confirmErasure(ctx, tg, *r); err != nil {
			return err
		}
	}
	if r.showRows {
		r.Show = a.printFoundRow
	}
	done, unchecked, err := a.runErasure(ctx, tg, r)
	if err != nil {
		return err
	}
	if err := printResult(a.app, erasureOutput{done, r.unmatched(&done)}, erasedText(&done)); err != nil {
		return err
	}
	a.warnOfErasure(r, &done)
	if unchecked {
		fmt.Fprint(a.err, nextStepsText(&done))
		return &exitError{code: exitDamage}
	}
	return nil
}

func (a *deleteCommands) confirmErasure(ctx context.Context, tg target, preview eraseRequest) error {
	// Standard input may have had the values, so the answer then comes from the terminal that shows the question.
	if terminal, ok := a.err.(io.Reader); ok && isTerminal(a.err) && !isTerminal(a.in) {
		a.in = terminal
	}
	if !a.interactive() {
		return usage("erase permanently deletes rows, and there is no terminal on which to ask; check the matches with --dry-run, and then pass --yes")
	}
	preview.DryRun = true
	found, _, err := a.runErasure(ctx, tg, &preview)
	if err != nil {
		return err
	}
	if found.Refusal != "" {
		return errors.New(found.Refusal)
	}
	a.warnOfErasure(&preview, &found)
	return a.askToDelete(ctx, "Found "+matchText(&found)+"\n")
}

// runErasure reports unchecked rows apart from the errors that have no result.
func (a *deleteCommands) runErasure(ctx context.Context, tg target, r *eraseRequest) (done client.Erased, unchecked bool, _ error) {
	withResult := func(result client.Erased, err error) error {
		done, unchecked = result, chainread.IsAny(err, broker.ErrUnchecked, client.ErrUnchecked)
		if unchecked {
			return nil
		}
		return err
	}
	err := a.runDeletion(ctx, tg, node.ModeWrite, deletion{
		prefix: r.Prefix, allStreams: r.AllStreams,
		here: func(s *broker.Session, _ []catalog.Topology) error {
			return withResult(httpapi.Erase(ctx, s, r.EraseRequest, decodersOf(r.schemas)))
		},
		atServer: func(c *client.Client) error { return withResult(c.Erase(ctx, r.EraseRequest)) },
	})
	if err != nil {
		return done, false, explainErasure(r, err)
	}
	return done, unchecked, nil
}

// explainErasure words a refusal alike, whether it comes from a writer or from this process.
func explainErasure(r *eraseRequest, err error) error {
	if refused, ok := errors.AsType[*httpapi.ValueError](err); ok {
		return r.explainValue(&refused.RefusedValue)
	}
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Value != nil {
		return r.explainValue(p.Value)
	}
	if r.Stream != "" && chainread.IsAny(err, catalog.ErrNotFound, client.ErrNoStream) && !stillApplies(err) {
		return fmt.Errorf("%w, or use --topic for a Kafka topic", explainMissing(r.Stream, err))
	}
	text := err.Error()
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusBadRequest {
		text = p.Detail
	}
	for _, kind := range []error{broker.ErrInvalid, streamops.ErrInvalid} {
		if reason, ok := strings.CutPrefix(text, kind.Error()+": "); ok {
			return &refusedErasureError{reason: reason, cause: err}
		}
	}
	return err
}

// refusedErasureError prints only the reason of its cause.
type refusedErasureError struct {
	reason string
	cause  error
}

func (e *refusedErasureError) Error() string { return e.reason }
func (e *refusedErasureError) Unwrap() error { return e.cause }
