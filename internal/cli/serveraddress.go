package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
)

const (
	writersHelp = "comma-separated writer URLs; if the settings name a catalog, directory or HTTP address, that deployment's writers replace the default"
	// writerPoll is how often a command that waits for a writer reads the catalog.
	writerPoll = 500 * time.Millisecond
)

// setting returns the effective value of any command's flag.
func (a *app) setting(command, flag string) string {
	for _, c := range a.set.Commands {
		if f := c.Flags.Lookup(flag); c.Path == command && f != nil {
			return f.Value.String()
		}
	}
	return ""
}

// configuredServer is the command whose settings describe the server on this machine.
func (a *app) configuredServer() string {
	if a.set.HasSection("up") && !a.set.HasSection("writer") {
		return "up"
	}
	return "writer"
}

// localServer is the URL of a server that runs on this machine with the same settings.
func (a *app) localServer() string {
	command := a.configuredServer()
	address := a.setting(command, "http")
	if a.setting(command, "tls-cert") != "" { // the certificate names the host, and rarely loopback
		if advertised := a.setting(command, "advertise"); advertised != "" {
			return advertised
		}
		return "https://" + withHostName(address)
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "http://" + defaultHTTP
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return "http://" + net.JoinHostPort(host, port)
}

// configuredCatalog returns the catalog that status would read, or nil if the settings name none.
func (a *app) configuredCatalog() *node.Config {
	c := &node.Config{
		Dir: a.setting("status", "dir"), Catalog: a.setting("status", "catalog"), CatalogSchema: a.setting("status", "catalog-schema"),
		MaxConns: node.LeastMaxConns,
	}
	if c.Dir == "" && c.Catalog == "" {
		return nil
	}
	return c
}

// findWriters sets the server of a command that chooseServer has left to the catalog. It waits
// that long for a writer to start.
func (a *app) findWriters(ctx context.Context, at *clientFlags, patience time.Duration) error {
	if a.writersIn == nil {
		return nil
	}
	me, err := at.caller.open()
	if err != nil {
		return err
	}
	transport := me.transport(&http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true})
	for deadline := time.Now().Add(patience); ; {
		at.server, err = advertisedWriters(ctx, *a.writersIn, transport)
		if err == nil {
			return nil
		}
		if exitCode(err) == exitUsage || !time.Now().Before(deadline) {
			return fmt.Errorf("find a writer in the catalog, because --server is not set: %w", err)
		}
		if err := wakeup.Wait(ctx, writerPoll); err != nil {
			return err
		}
	}
}

// suggestServer adds the next step for an append that could not find the writers, if the catalog is unavailable.
func suggestServer(err error) error {
	if errors.Is(err, catalog.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w\nRunning writers may still accept appends, so name one with --server", err)
	}
	return err
}

// advertisedWriters returns the comma-separated URLs of a catalog's running writers. It needs no bucket.
func advertisedWriters(ctx context.Context, c node.Config, transport http.RoundTripper) (string, error) {
	if c.Catalog == "" {
		if err := c.Complete(); err != nil {
			return "", err
		}
	}
	cat, err := c.OpenCatalog(ctx, node.ModeRead)
	if err != nil {
		return "", err
	}
	defer func() { _ = cat.Close() }() // only read from
	settings, err := cat.Settings(ctx)
	if err != nil {
		return "", err
	}
	addresses, err := health.RunningWriters(ctx, cat)
	if err != nil {
		return "", err
	}
	addresses = slices.DeleteFunc(addresses, func(address string) bool { return address == "" })
	if len(addresses) == 0 {
		return "", &exitError{exitUnavailable, errors.New("no writer with an address is running; start strandline writer or strandline up")}
	}
	addresses, err = confirmWriters(ctx, transport, addresses, settings.Deployment.String())
	if err != nil {
		return "", &exitError{exitUnavailable, fmt.Errorf("%w\nSee strandline status, or set --server to an address that this machine can reach", err)}
	}
	return strings.Join(addresses, ","), nil
}

// confirmWriters returns the addresses at which the deployment responds, fastest first. After a
// crash, another deployment may be listening at one. A frozen writer delays it only briefly.
func confirmWriters(ctx context.Context, transport http.RoundTripper, addresses []string, deployment string) (confirmed []string, _ error) {
	const stragglerTime = 200 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	type outcome struct {
		address string
		err     error
	}
	outcomes := make(chan outcome)
	for _, address := range addresses {
		go func() { outcomes <- outcome{address, confirmWriter(ctx, transport, address, deployment)} }()
	}
	var failures []error
	for range addresses {
		o := <-outcomes
		if o.err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", o.address, asked(o.err)))
			continue
		}
		confirmed = append(confirmed, o.address)
		time.AfterFunc(stragglerTime, cancel)
	}
	if len(confirmed) == 0 {
		return nil, errors.Join(failures...)
	}
	return confirmed, nil
}

// confirmWriter sends no token, since even a refusal names the deployment.
func confirmWriter(ctx context.Context, transport http.RoundTripper, address, deployment string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(address, "/")+"/v1/shards", http.NoBody)
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return err
	}
	_ = resp.Body.Close() // only the header matters
	if resp.Header.Get(httpapi.DeploymentHeader) != deployment {
		return fmt.Errorf("the response (%s) is not from this deployment", resp.Status)
	}
	return nil
}
