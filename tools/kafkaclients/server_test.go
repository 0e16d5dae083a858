package kafkaclients

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/harness/tlstest"
)

// patience limits every wait. It is long enough for a starved machine.
const patience = 3 * time.Minute

var binary string

func TestMain(m *testing.M) {
	if err := run(m); err != nil {
		log.Fatal(err)
	}
}

func run(m *testing.M) (err error) {
	module, err := os.Getwd()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "kafkaclients")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	binary = filepath.Join(dir, "strandline")
	// The main module builds the command, so that it has the product's dependencies and not ours.
	if err := os.Chdir("../.."); err != nil {
		return err
	}
	if err := errors.Join(child.Build(context.Background(), binary), os.Chdir(module)); err != nil {
		return err
	}
	if m.Run(); javaDriver != nil {
		return javaDriver.Kill()
	}
	return nil
}

// server is a running writer.
type server struct {
	endpoint
	url        string
	listener   string // the address of --kafka
	shardPorts int    // that follow Address, if that is an entry

	args, ready []string
	process     *child.Process
	killed      *bool
}

// up starts a whole deployment in one process.
func up(t *testing.T, flags ...string) server {
	t.Helper()
	return deploy(t, "", append([]string{"up", "--dir", t.TempDir()}, flags...)...)
}

// twoWriters starts two brokers that share four shards, and returns the first.
func twoWriters(t *testing.T) server {
	t.Helper()
	return twoWritersOf(t, deploymentOn(t, "sqlite://"+t.TempDir()+"/catalog.db"))
}

// deploymentOn returns the flags for a catalog and a new bucket.
func deploymentOn(t *testing.T, catalog string) []string {
	return []string{"--catalog", catalog, "--store", "standard=file://" + t.TempDir() + "/bucket"}
}

// deploymentIn returns the flags for the catalog and bucket of a data directory.
func deploymentIn(dir string) []string {
	return []string{"--catalog", "sqlite://" + dir + "/catalog.db", "--store", "standard=file://" + dir + "/bucket"}
}

func twoWritersOf(t *testing.T, deployment []string) server {
	t.Helper()
	writer := func(shards string) []string {
		return append([]string{"writer", "--dir", t.TempDir(), "--shards", shards}, deployment...)
	}
	serve(t, "", writer("2-3")...)
	return deploy(t, "", writer("0-1")...)
}

// secured starts a deployment that requires TLS and a token.
func secured(t *testing.T, scopes string, flags ...string) server {
	t.Helper()
	dir, authority := t.TempDir(), tlstest.NewAuthority(t, "authority")
	cert, key := authority.Issue(t, dir, "writer", time.Hour)
	token, tokens := tokenFile(t, scopes)
	args := []string{"up", "--dir", t.TempDir(), "--token-file", tokens, "--tls-cert", cert, "--tls-key", key}
	s := deploy(t, authority.File, append(args, flags...)...)
	s.Password = token
	return s
}

func tokenFile(t *testing.T, scopes string) (token, path string) {
	t.Helper()
	token, entry, _ := strings.Cut(strandline(t, "token", "new", "app", "--scopes", scopes), "\n")
	path = filepath.Join(t.TempDir(), "tokens")
	must(t, os.WriteFile(path, []byte(entry), 0o600))
	return token, path
}

// deploy starts the last server of a deployment, and returns it with the address for clients.
func deploy(t *testing.T, ca string, args ...string) server {
	t.Helper()
	if throughEntry(t) {
		return behindEntry(t, ca, args...)
	}
	return serve(t, ca, args...)
}

// serve starts a server and waits until it is ready. ca is empty without TLS.
func serve(t *testing.T, ca string, args ...string) server {
	t.Helper()
	address := testport.Address(t)
	s := server{endpoint: endpoint{Address: testport.Address(t), CA: ca}, url: "http://" + address}
	s.args, s.ready = append(args, "--http", address, "--kafka", s.Address), []string{"ready", "--server", s.url}
	if ca != "" {
		s.url = "https://" + address
		s.ready = []string{"ready", "--server", s.url, "--ca", ca}
	}
	if s.Certificate = flagValue(args, "--client-cert"); s.Certificate != "" {
		s.ready = append(s.ready, "--client-cert", s.Certificate, "--client-key", s.Certificate)
	}
	s.listener = s.Address
	s.launch(t)
	return s
}

// flagValue is empty if the flag is not set.
func flagValue(args []string, name string) string {
	if i := slices.Index(args, name); i >= 0 {
		return args[i+1]
	}
	return ""
}

// crash kills the server with SIGKILL, and starts it again.
func (s *server) crash(t *testing.T) {
	t.Helper()
	s.kill(t)
	s.launch(t)
}

func (s *server) kill(t *testing.T) {
	t.Helper()
	must(t, s.process.Kill())
	*s.killed = true
}

func (s *server) launch(t *testing.T) {
	t.Helper()
	p, err := child.Launch(s.args[0], filepath.Join(t.TempDir(), "log"), command(s.args...))
	must(t, err)
	killed := false
	s.process, s.killed = p, &killed
	t.Cleanup(func() {
		if code, err := p.Stop(); !killed && (code != 0 || err != nil) {
			t.Errorf("%s exited with code %d: %v", p.Name, code, err)
		}
		if t.Failed() {
			t.Logf("the log of %s ends with:\n%s", p.Name, p.Said())
		}
	})
	must(t, child.Poll(t.Context(), patience, "start "+p.Name, func() (bool, error) {
		if p.Ended() {
			return false, child.FatalError{Cause: &child.EndedError{Process: p}}
		}
		err := command(s.ready...).Run()
		return err == nil, err
	}))
}

// command ignores the caller's environment, which could name another deployment.
func command(args ...string) *exec.Cmd {
	cmd := exec.Command(binary, args...)
	cmd.Env, cmd.Dir = []string{"HOME=" + filepath.Dir(binary)}, filepath.Dir(binary)
	cmd.Env = append(cmd.Env, "AWS_ACCESS_KEY_ID="+realstore.AccessKey, "AWS_SECRET_ACCESS_KEY="+realstore.SecretKey, "AWS_EC2_METADATA_DISABLED=true")
	return cmd
}

// strandline runs a command and returns its output.
func strandline(t *testing.T, args ...string) string {
	t.Helper()
	var stdout, stderr bytes.Buffer
	cmd := command(args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		t.Fatalf("strandline %v: %v\n%s", args, err, &stderr)
	}
	return stdout.String()
}

func (s server) cli(t *testing.T, args ...string) string {
	t.Helper()
	return strandline(t, append(args, "--server", s.url)...)
}

func (s server) newTopic(t *testing.T, name string, partitions int) {
	t.Helper()
	s.cli(t, "topics", "create", name, "--partitions", fmt.Sprint(partitions))
}

func deadline(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
