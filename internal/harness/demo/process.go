package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/harness/cluster"
)

// binary is the built strandline with the flags that say where the deployment is.
type binary struct {
	path    string
	backend []string
	env     []string
}

func (b *binary) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, b.path, append(append([]string{name}, args...), b.backend...)...)
	cmd.Env = append(os.Environ(), b.env...)
	return cmd
}

// json runs a command and decodes its answer; exit codes other than those allowed fail.
func (b *binary) json(ctx context.Context, into any, allowed []int, name string, args ...string) error {
	cmd := b.command(ctx, name, append(args, "--json")...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	code := cmd.ProcessState.ExitCode()
	for _, ok := range allowed {
		if code == ok {
			err = nil
		}
	}
	if err != nil {
		return fmt.Errorf("strandline %s: %w\n%s", name, err, errs.Bytes())
	}
	if into == nil {
		return nil
	}
	if err := json.Unmarshal(out.Bytes(), into); err != nil {
		return fmt.Errorf("strandline %s printed no JSON: %w\n%.500s", name, err, out.Bytes())
	}
	return nil
}

// server is a running `strandline up`.
type server struct {
	*cluster.Process
	stopped stoppedLine
}

// stoppedLine is what up logs when it has published everything.
type stoppedLine struct {
	Msg      string           `json:"msg"`
	Requests map[string]int64 `json:"requests"`
}

// up starts the server and waits until it says where it listens.
func (b *binary) up(ctx context.Context, args ...string) (*server, error) {
	p, err := cluster.Serve(ctx, "up", b.path+".log", b.command(ctx, "up", append([]string{"--http", "127.0.0.1:0"}, args...)...))
	return &server{Process: p}, err
}

// stop sends SIGTERM and waits; it returns the peak memory in bytes (0 where the
// system has no /proc).
func (s *server) stop() (peak int64, err error) {
	stopped := make(chan error, 1)
	go func() { stopped <- s.Stop() }()
	peak = s.watchMemory()
	for line := range strings.Lines(s.Said()) {
		var l stoppedLine
		if json.Unmarshal([]byte(line), &l) == nil && l.Msg == "stopped" {
			s.stopped = l
		}
	}
	return peak, <-stopped
}

// watchMemory reads the server's high-water mark until it has ended. (Its rusage
// would not do: it begins with the memory of whoever forked it.)
func (s *server) watchMemory() (peak int64) {
	look := time.NewTicker(10 * time.Millisecond)
	defer look.Stop()
	for {
		if status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.PID())); err == nil {
			peak = max(peak, highWater(status))
		}
		select {
		case <-s.Gone:
			return peak
		case <-look.C:
		}
	}
}

// highWater is VmHWM of a /proc status, in bytes; 0 if it is not there.
func highWater(status []byte) int64 {
	_, rest, ok := bytes.Cut(status, []byte("VmHWM:"))
	if !ok {
		return 0
	}
	var kib int64
	if _, err := fmt.Sscan(string(rest), &kib); err != nil {
		return 0
	}
	return kib << 10
}
