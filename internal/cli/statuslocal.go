package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/segment"
)

// askTime bounds the wait for a writer that may be stuck.
const askTime = 3 * time.Second

// writerProbe implements broker.WriterProbe over HTTP.
type writerProbe struct{ transport http.RoundTripper }

func (p writerProbe) Shards(ctx context.Context, address string, caller broker.Caller) (got []health.Shard, _ error) {
	c, err := client.New(client.Config{
		URL: address, HTTP: &http.Client{Transport: unsent{p.transport}}, Patience: -1,
		Token: func(context.Context) (string, error) { return caller.Token, nil },
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	if err = asked(c.Shards(ctx, &got)); errors.Is(err, client.ErrUnauthenticated) || errors.Is(err, client.ErrForbidden) {
		err = health.TokenError{Cause: err}
	}
	return got, err
}

func (p writerProbe) Ready(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(address, "/")+"/readyz", http.NoBody)
	if err != nil {
		return err
	}
	said, err := askReady(&http.Client{Transport: p.transport}, req)
	if err == nil && said.Status != "ready" { // deletes are suspended
		return errors.New(said.Status)
	}
	return err
}

func (t *tier) statusAs(ctx context.Context, flags *callerFlags, q broker.StatusQuery) (*health.Report, error) {
	me, err := flags.open()
	if err != nil {
		return nil, err
	}
	var caller broker.Caller
	if me.token != nil {
		if caller.Token, err = me.token(ctx); err != nil {
			return nil, err
		}
	}
	probe := writerProbe{me.transport(&http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true})}
	b, err := broker.New(t.Node, broker.RoleCommand, broker.Options{Writers: probe})
	if err != nil {
		return nil, err
	}
	return b.As(caller).Status(ctx, q)
}

func consumerLines(st *health.Status) [][]string {
	rows := [][]string{{"CONSUMER", "EPOCH", "SHARD", "CURSOR", "ROWS BEHIND"}}
	for _, c := range st.Chains {
		list := c.Consumers
		for _, s := range st.Shards {
			if s.Epoch == c.Epoch && s.Shard == c.Shard {
				list = s.Consumers // as of now
			}
		}
		for _, k := range list {
			rows = append(rows, []string{k.Name, num(c.Epoch), num(c.Shard), num(k.Cursor), countText(int64(k.Lag))})
		}
	}
	return rows
}

func writerLines(st *health.Status) [][]string {
	rows := [][]string{{"WRITER OF", "STATE", "NEXT SEQ", "UNPUBLISHED", "HYDRATED", "LAST ERROR"}}
	for _, s := range st.Shards {
		hydrated := "-"
		if s.HydrateTotal > 0 {
			hydrated = fmt.Sprintf("%d/%d", s.Hydrated, s.HydrateTotal)
		}
		rows = append(rows, []string{
			segment.Chain{Epoch: s.Epoch, Shard: s.Shard}.String(), string(s.State), num(s.NextSeq),
			bytesText(s.UnpublishedB), hydrated, s.LastError,
		})
	}
	return rows
}

func quarantineLines(st *health.Status) [][]string {
	rows := [][]string{{"QUARANTINE", "ROWS", "BYTES", "STATE"}}
	for _, q := range st.Quarantine {
		rows = append(rows, []string{q.Dir, countText(int64(q.Rows)), bytesText(q.Bytes), quarantineState(q.State)})
	}
	return rows
}

// section prints a table with a line before it, if it has more than its head.
func (a *diagnoseCommands) section(rows [][]string) error {
	if len(rows) < 2 {
		return nil
	}
	fmt.Fprintln(a.out)
	return table(a.out, rows)
}
