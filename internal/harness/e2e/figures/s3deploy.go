//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/objstore/miniostore"
)

// deployment is a bucket behind its own proxy, a catalog, and the processes that use them.
type deployment struct {
	*s3Bench
	dir, bucket, catalog string
	disks                string // holds the writers' directories; deleted at the end
	directories          string // if set, the buckets are directories in this one
	created              bool
	shards               int
	proxy                *faultproxy.Proxy
	bare                 *miniostore.Bare
	http                 *http.Client
	servers              []*server
}

// deploy runs work on a new deployment with a SQLite catalog.
func (b *s3Bench) deploy(ctx context.Context, shards int, work func(context.Context, *deployment) error) (err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, b.timeout, fmt.Errorf("the scenario exceeded -timeout %v", b.timeout))
	defer cancel()
	d := &deployment{s3Bench: b, shards: shards, http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1024}}}
	if d.dir, err = os.MkdirTemp(b.root, "bench-*"); err != nil {
		return err
	}
	d.bucket, d.catalog = filepath.Base(d.dir), "sqlite://"+filepath.Join(d.dir, "catalog.db")
	d.disks = d.dir
	if err := b.minio.CreateBucket(ctx, d.bucket); err != nil {
		return err
	}
	if d.proxy, err = faultproxy.Start(faultproxy.Config{Upstream: b.minio.URL}); err != nil {
		return err
	}
	defer func() {
		for _, s := range d.servers {
			err = errors.Join(err, s.Kill())
		}
		d.http.CloseIdleConnections()
		err = errors.Join(err, d.proxy.Close(), os.RemoveAll(d.dir), os.RemoveAll(d.disks), os.RemoveAll(filepath.Join(b.root, "minio", "data", d.bucket)))
	}()
	d.bare, err = miniostore.OpenBare(ctx, miniostore.Config{
		Endpoint: d.proxy.Endpoint(), Bucket: d.bucket, PathStyle: true, AccessKey: b.minio.AccessKey, SecretKey: b.minio.SecretKey,
	}, false)
	if err != nil {
		return err
	}
	defer d.bare.Close()
	return errors.Join(work(ctx, d), context.Cause(ctx))
}

// env is the whole environment of a process, so that the user's settings do not reach it.
func (d *deployment) env(more ...string) []string {
	return append(more, "PATH="+os.Getenv("PATH"), "HOME="+d.dir, "TMPDIR="+d.dir, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID="+d.minio.AccessKey, "AWS_SECRET_ACCESS_KEY="+d.minio.SecretKey)
}

const pinnedTool = "tools/pinned"

// s5cmdEnv installs s5cmd, and returns the environment in which pinnedTool runs it.
func (d *deployment) s5cmdEnv(ctx context.Context) ([]string, error) {
	if _, err := runWatched(exec.CommandContext(ctx, pinnedTool, "s5cmd", "version")); err != nil {
		return nil, fmt.Errorf("install s5cmd: %w", err)
	}
	cache := os.Getenv("XDG_CACHE_HOME")
	if cache == "" {
		cache = filepath.Join(os.Getenv("HOME"), ".cache")
	}
	return d.env("AWS_REGION=us-east-1", "XDG_CACHE_HOME="+cache), nil
}

func (d *deployment) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, d.binary, args...)
	if d.catalog == "" { // up keeps the catalog and the bucket in its directory
		cmd.Env = d.env()
		return cmd
	}
	cmd.Env = d.env("STRANDLINE_CATALOG="+d.catalog, "STRANDLINE_STORE=standard="+d.storeURL(d.bucket))
	return cmd
}

// storeURL takes a bucket's name, with an optional prefix.
func (d *deployment) storeURL(path string) string {
	if d.directories != "" {
		return "file://" + filepath.Join(d.directories, path)
	}
	return "s3://" + path + "?region=us-east-1&path-style=true&endpoint=http://" + d.proxy.Endpoint()
}

// prepare runs a command that is not measured.
func (d *deployment) prepare(ctx context.Context, args ...string) error {
	_, err := runWatched(d.command(ctx, args...))
	return err
}

// measure runs work behind the profile; everything else runs without delays. The memory is
// the peak of s since its start, if s is not nil.
func (d *deployment) measure(s *server, work func() error) (*cost, error) {
	d.proxy.SetProfile(d.profile)
	defer d.proxy.SetProfile(faultproxy.Profile{})
	before, start := d.proxy.Traffic(), time.Now()
	err := work()
	c := &cost{used: used{wall: time.Since(start).Seconds()}, Traffic: d.proxy.Traffic().Sub(before)}
	if s != nil {
		c.peak = highWater(s.PID())
	}
	return c, err
}

// run measures a command.
func (d *deployment) run(cmd *exec.Cmd) (*cost, error) {
	var u used
	c, err := d.measure(nil, func() (err error) {
		u, err = runWatched(cmd)
		return err
	})
	c.used = u
	return c, err
}

// read measures a command and verifies the number of lines that it prints.
func (d *deployment) read(ctx context.Context, lines int, args ...string) (*cost, error) {
	cmd, out := d.command(ctx, args...), &outputCount{}
	cmd.Stdout = out
	c, err := d.run(cmd)
	if err == nil && out.lines != lines {
		err = fmt.Errorf("%v printed %d lines, want %d", args, out.lines, lines)
	}
	return c, err
}

type outputCount struct{ lines, bytes int }

func (c *outputCount) Write(p []byte) (int, error) {
	c.lines += bytes.Count(p, []byte{'\n'})
	c.bytes += len(p)
	return len(p), nil
}

// server is a running writer or reader.
type server struct {
	*child.Process
	cmd    *exec.Cmd
	url    string
	client *client.Client
}

// writer starts a writer on an empty directory. The first one creates the deployment.
func (d *deployment) writer(ctx context.Context, flags ...string) (*server, error) {
	if err := d.create(ctx); err != nil {
		return nil, err
	}
	return d.serve(ctx, append([]string{"writer", "--dir", d.writerDir(len(d.servers))}, flags...)...)
}

// writerDir is the directory of the deployment's nth server.
func (d *deployment) writerDir(n int) string { return filepath.Join(d.disks, fmt.Sprint("writer", n)) }

// create initialises the deployment, unless it exists.
func (d *deployment) create(ctx context.Context) error {
	if d.created || len(d.servers) > 0 {
		return nil
	}
	d.created = true
	return d.prepare(ctx, "topology", "set", "--shards", fmt.Sprint(d.shards))
}

func (d *deployment) serve(ctx context.Context, args ...string) (_ *server, err error) {
	out, err := os.CreateTemp(d.dir, "stdout")
	if err != nil {
		return nil, err
	}
	if !slices.Contains(args, "--http") {
		args = append(args, "--http", "127.0.0.1:0")
	}
	s := &server{cmd: d.command(ctx, args...)}
	s.cmd.Stdout = out
	s.Process, err = child.Launch(args[0], out.Name()+".log", s.cmd)
	if err = errors.Join(err, out.Close()); err != nil {
		return nil, err
	}
	d.servers = append(d.servers, s)
	listening := regexp.MustCompile(`listening on (https?://\S+)\n`)
	err = child.Poll(ctx, 2*time.Minute, args[0]+" is ready", func() (bool, error) {
		if s.Ended() {
			return false, child.FatalError{Cause: &child.EndedError{Process: s.Process}}
		}
		text, err := os.ReadFile(out.Name())
		match := listening.FindSubmatch(text)
		if match == nil {
			return false, err
		}
		s.url = string(match[1])
		_, err = d.request(ctx, http.MethodGet, s.url+"/readyz", nil)
		return err == nil, err
	})
	if err != nil {
		return nil, err
	}
	s.client, err = client.New(client.Config{URL: s.url, HTTP: d.http, Encoding: client.Identity})
	return s, err
}

// shutdown stops the server gracefully; a writer publishes all its rows first.
func (s *server) shutdown() error {
	if code, err := s.Stop(); err != nil || code == 0 {
		return err
	}
	return &child.EndedError{Process: s.Process}
}

// request returns the number of lines in the response. Unlike the client it never retries,
// so refusals are visible.
func (d *deployment) request(ctx context.Context, method, address string, body []byte) (int, error) {
	req, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	text, err := d.send(req)
	return bytes.Count(text, []byte{'\n'}), err
}

// send returns the response's body, and an error for any status but 200.
func (d *deployment) send(req *http.Request) ([]byte, error) {
	resp, err := d.http.Do(req)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %.300s", req.Method, req.URL.Path, resp.Status, text)
	}
	return text, err
}

// settle measures an auditor that settles all slots without waiting for their age.
func (d *deployment) settle(ctx context.Context) (*cost, error) {
	return d.run(d.command(ctx, "auditor", "--once", "--settle-age", "0s"))
}

// age settles and deletes all slots under a short read grace, then sets the default grace.
func (d *deployment) age(ctx context.Context) error {
	if err := d.prepare(ctx, "auditor", "--once", "--settle-age", "0s", "--auditor-read-grace", "1s", "--linger", "4s"); err != nil {
		return err
	}
	if err := d.prepare(ctx, "grace", "--read-grace", catalog.DefaultReadGrace.String()); err != nil {
		return err
	}
	child.Pause(ctx, time.Second) // the change takes effect after one old grace
	return ctx.Err()
}
