package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/server/health"
)

// readyFlags are the knobs of `ready`.
type readyFlags struct {
	clientFlags
	timeout time.Duration
}

func (a *diagnoseCommands) readyCommand() *cobra.Command {
	r := &readyFlags{}
	cmd := &cobra.Command{
		Use:   "ready",
		Short: "Check whether a server is ready",
		Long: "Queries /readyz and exits 0 if the server is ready or 5 if it is not. Use it as a container health check.\n\n" +
			"A writer is not ready if its disk is full or a shard is fenced or halted. During a database outage, it stays ready until a lease ends, and reports the time left. An auditor or reader is not ready if it has " +
			"not reached the catalog and bucket recently.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.ready(cmd.Context(), r) },
	}
	r.register(cmd.Flags(), "http://"+defaultHTTP, "server URL; the HTTP address and TLS of the settings replace the default")
	cmd.Flags().DurationVar(&r.timeout, "timeout", 5*time.Second, "time to wait for a response")
	return cmd
}

func (a *diagnoseCommands) ready(ctx context.Context, r *readyFlags) error {
	u, err := url.Parse(r.server)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return usage("--server: use a URL like http://%s", defaultHTTP)
	}
	if r.timeout <= 0 {
		return usage("--timeout %v: must be positive", r.timeout)
	}
	me, err := r.caller.open()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(u.Scheme+"://"+u.Host+u.Path, "/")+"/readyz", http.NoBody)
	if err != nil {
		return usage("--server: %w", err)
	}
	said, err := askReady(&http.Client{Transport: me.transport(&http.Transport{DisableKeepAlives: true})}, req)
	if err != nil {
		return &exitError{code: exitUnavailable, err: fmt.Errorf("%s is not ready: %w", u.Host, asked(err))}
	}
	if a.json {
		return a.printJSON(said)
	}
	if said.Outage != nil {
		said.Status += "\n" + printable.Text(said.Outage.What)
	}
	_, err = fmt.Fprintln(a.out, said.Status)
	return err
}

// maxReadyBytes bounds what is read of an answer.
const maxReadyBytes = 64 << 10

// readyReport is what ready prints with --json.
type readyReport struct {
	Status string         `json:"status"`
	Outage *health.Outage `json:"outage,omitempty"`
}

// askReady is the status of a process that is ready, or why it is not.
func askReady(c *http.Client, req *http.Request) (readyReport, error) {
	resp, err := c.Do(req)
	if err != nil {
		return readyReport{}, err
	}
	defer func() { _ = resp.Body.Close() }() // it was read, or why not is known
	var said struct {
		Status, Title, Detail any
		Holds                 []string
		Outage                *health.Outage
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxReadyBytes)).Decode(&said); err != nil {
		return readyReport{}, fmt.Errorf("%s, and the response is not from Strandline: %w", resp.Status, err)
	}
	if resp.StatusCode != http.StatusOK {
		return readyReport{}, fmt.Errorf("%v: %v", said.Title, said.Detail)
	}
	report := readyReport{Status: fmt.Sprint(said.Status), Outage: said.Outage}
	if len(said.Holds) > 0 {
		report.Status += ", but deletes are held: " + strings.Join(said.Holds, ", ")
	}
	return report, nil
}
