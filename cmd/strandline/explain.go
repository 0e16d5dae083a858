package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/check"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

func (a *app) explainCommand() *cobra.Command {
	var b backendFlags
	var read bool
	cmd := &cobra.Command{
		Use:   "explain KEY | STREAM POS",
		Short: "Show why an object exists or where a row is stored",
		Long: "For an object KEY, shows what references it, its pending tasks, and what happens to it next and when.\n\n" +
			"For a row, shows which object holds it and how it got there, or what deleted it. POS is first, last (or tip), SEQ, " +
			"EPOCH.SEQ or a token such as e1.t3.4711.\n\n" +
			"Changes nothing. Exits 3 if rows are missing or corrupt, and 1 if there is nothing to explain.",
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			t, err := b.open(cmd.Context(), node.ModeRead)
			if err != nil {
				return err
			}
			defer func() { err = closing(err, t) }()
			e, err := explain(cmd.Context(), t, args, read)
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
	b.register(cmd.Flags())
	cmd.Flags().BoolVar(&read, "read", false, "also read the row from its object to verify it")
	return cmd
}

// explain answers KEY, or STREAM and POS.
func explain(ctx context.Context, t *tier, args []string, read bool) (*check.Explanation, error) {
	x := &check.Explainer{Catalog: t.Catalog, Classes: t.Classes}
	if len(args) == 1 {
		return explainKey(ctx, x, args[0])
	}
	q := check.RowQuestion{Stream: args[0], Read: read}
	switch args[1] {
	case "first":
		q.Word = check.FirstRow
	case "last", "tip":
		q.Word = check.LastRow
	default:
		tops, err := t.Catalog.Topologies(ctx)
		if err != nil {
			return nil, err
		}
		var newest segment.Epoch
		if len(tops) > 0 {
			newest = node.Newest(tops).Epoch
		}
		at, err := position(tops, newest, "POS", args[1])
		if err != nil || at.Seq == 0 {
			return nil, fmt.Errorf("%w; use first for the first live row", firstOf(err, badPosition("POS", args[1])))
		}
		q.Pos, q.Token = at.Pos, at.Token
	}
	return x.Row(ctx, q)
}

// explainKey knows that people give a stream where a key is asked for.
func explainKey(ctx context.Context, x *check.Explainer, key string) (*check.Explanation, error) {
	e, err := x.Key(ctx, key)
	if !errors.Is(err, check.ErrNothing) || isKey(key) {
		return e, err
	}
	if _, serr := x.Catalog.Stream(ctx, key); serr == nil {
		return nil, usage("%q is a stream: add a position, as in strandline explain %s last", key, key)
	}
	return nil, err
}

func isKey(s string) bool {
	_, err := segment.ParseKey(s)
	return err == nil
}

// answer is explain over HTTP.
func (t *tier) answer(ctx context.Context, q httpapi.Question) (any, error) {
	args := []string{q.Key}
	if q.Stream != "" {
		args = []string{q.Stream, q.Pos}
	}
	e, err := explain(ctx, t, args, q.Read)
	var wrong *exitError
	if errors.As(err, &wrong) && wrong.code == exitUsage {
		err = httpapi.Refused(err)
	}
	if err != nil {
		return nil, err // not a typed nil
	}
	return e, nil
}
