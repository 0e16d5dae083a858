//go:build unix

package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/child"
)

// streamServer is Strandline or a peer.
type streamServer struct {
	name, address string
	pid           int
	site          *deployment
	protocol      protocol
	client        *client.Client // only Strandline has one
	// settle ends the background work that a round has left.
	settle func(context.Context) error
	rows   rowSource
	acked  map[int]*atomic.Int64 // the rows of each load's first stream, by the load's number of streams
}

func (d *deployment) newStreamServer(name, address string, pid int, p protocol) *streamServer {
	return &streamServer{
		name: name, address: address, pid: pid, site: d, protocol: p,
		settle: func(context.Context) error { return nil }, rows: newRowSource(), acked: map[int]*atomic.Int64{},
	}
}

func (s *streamServer) dial(ctx context.Context) (*peerConn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.address)
	if err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline() // the scenario's
	return &peerConn{Conn: conn, in: bufio.NewReader(conn), rows: s.rows}, conn.SetDeadline(deadline)
}

func (d *deployment) asStreamServer(name string, w *server, query string) (_ *streamServer, err error) {
	s := d.newStreamServer(name, strings.TrimPrefix(w.url, "http://"), w.PID(), strandlineHTTP{query})
	s.settle = w.client.Flush
	s.client, err = client.New(client.Config{URL: w.url})
	return s, err
}

func (d *durable) startMirrored(ctx context.Context) (*streamServer, error) {
	w, err := d.mirroredWriter(ctx)
	if err != nil {
		return nil, err
	}
	return d.asStreamServer("mirrored", w, "")
}

func (d *durable) startShared(ctx context.Context) (*streamServer, error) {
	w, err := d.writer(ctx)
	if err != nil {
		return nil, err
	}
	return d.asStreamServer("shared", w, "?ack=shared")
}

// startUp runs strandline up with its own catalog and bucket.
func (d *deployment) startUp(ctx context.Context) (*streamServer, error) {
	defer func(catalog string) { d.catalog = catalog }(d.catalog)
	d.catalog = ""
	w, err := d.serve(ctx, "up", "--dir", filepath.Join(d.disks, "up"))
	if err != nil {
		return nil, err
	}
	return d.asStreamServer("up", w, "")
}

// peerProgram is a server that the user installs.
type peerProgram struct {
	name, variable, program, install string
	protocol                         protocol
}

// startPeer runs a peer in a new directory, and waits until it listens.
func (d *deployment) startPeer(ctx context.Context, p peerProgram, env []string, args func(port string) []string) (*streamServer, error) {
	program, err := exec.LookPath(cmp.Or(os.Getenv(p.variable), p.program))
	if err != nil {
		return nil, fmt.Errorf("%w; run %q, or set %s to the program", err, p.install, p.variable)
	}
	address, err := child.ReserveAddress()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, program, args(strconv.Itoa(address.Port))...)
	cmd.Env = d.env(env...)
	if cmd.Dir, err = os.MkdirTemp(d.disks, "peer"); err != nil {
		return nil, err
	}
	process, err := child.Launch(p.name, cmd.Dir+".log", cmd)
	if err != nil {
		return nil, err
	}
	d.servers = append(d.servers, &server{Process: process, cmd: cmd})
	s := d.newStreamServer(p.name, address.String(), process.PID(), p.protocol)
	return s, child.Poll(ctx, time.Minute, p.name+" listens", func() (bool, error) {
		if process.Ended() {
			return false, child.FatalError{Cause: &child.EndedError{Process: process}}
		}
		c, err := s.dial(ctx)
		if err != nil {
			return false, err
		}
		return true, c.Close()
	})
}

func (d *deployment) startRedis(ctx context.Context) (*streamServer, error) {
	redis := peerProgram{"Redis", "REDIS", "redis-server", "apt-get install redis-server", redisStreams{}}
	return d.startPeer(ctx, redis, nil, func(port string) []string {
		return []string{"--bind", "127.0.0.1", "--port", port, "--save", "", "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"}
	})
}

func (d *deployment) startElectric(ctx context.Context) (*streamServer, error) {
	electric := peerProgram{"Electric", "ELECTRIC", "durable-streams-server", "cargo install --locked durable-streams@0.1.5", durableStreams{}}
	s, err := d.startPeer(ctx, electric, nil, func(port string) []string {
		return []string{"--host", "127.0.0.1", "--port", port, "--data-dir", "."}
	})
	if err != nil {
		return nil, err
	}
	// Its next checkpoint would otherwise write the streams' files during another server's round.
	s.settle = func(ctx context.Context) error { return exec.CommandContext(ctx, "sync", "-f", d.disks).Run() }
	return s, nil
}

func (d *deployment) startS2Lite(ctx context.Context) (*streamServer, error) {
	if err := requireOnlyLoopback(); err != nil {
		return nil, err
	}
	s2 := peerProgram{"s2-lite", "S2LITE", "server", "cargo install --locked --bin server s2-lite@0.43.4", s2HTTP{}}
	env := []string{"S2_NO_UPDATE_CHECK=1", "RUST_LOG=warn", "AWS_REGION=us-east-1", "AWS_ENDPOINT_URL_S3=http://" + d.proxy.Endpoint()}
	s, err := d.startPeer(ctx, s2, env, func(port string) []string {
		return []string{"--port", port, "--bucket", d.bucket, "--path", "s2", "--no-dashboard"}
	})
	if err != nil {
		return nil, err
	}
	c, err := s.dial(ctx)
	if err != nil {
		return nil, err
	}
	c.body = fmt.Appendf(nil, `{"basin":%q,"config":{"create_stream_on_append":true}}`, s2Basin)
	return s, errors.Join(c.call(http.MethodPost+" /v1/basins", "", " HTTP/1.1\r\nContent-Type: application/json\r\n"), c.Close())
}

// requireOnlyLoopback keeps s2-lite off the network. It listens on all interfaces, without authentication.
func requireOnlyLoopback() error {
	interfaces, err := net.Interfaces()
	if err != nil {
		return err
	}
	reachable := func(i net.Interface) bool { return i.Flags&net.FlagUp != 0 && i.Flags&net.FlagLoopback == 0 }
	if slices.ContainsFunc(interfaces, reachable) {
		return errors.New("s2-lite listens on all interfaces; run this in a network namespace with only loopback, as docs/internals/benchmarks.md shows")
	}
	return nil
}
