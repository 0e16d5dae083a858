//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/recovery/rebuild"
)

// vault holds the backup of a deployment, and its restore. It reads the source through its own
// proxy, so its costs exclude those of the source's processes.
type vault struct {
	*deployment
	source *deployment
}

func withVault(work func(context.Context, *vault) error) func(context.Context, *deployment) error {
	return func(ctx context.Context, source *deployment) error {
		return source.deploy(ctx, source.shards, func(ctx context.Context, d *deployment) error {
			d.directories = source.directories
			return work(ctx, &vault{d, source})
		})
	}
}

// savedSnapshot is a line of `backup run --json`.
type savedSnapshot struct {
	Began, Finished time.Time
	Objects         int
	Bytes           int64
	CopiedObjects   int   `json:"copied_objects"`
	CopiedBytes     int64 `json:"copied_bytes"`
}

func (v *vault) backupURL() string { return v.storeURL(v.bucket + "/backup") }

func (v *vault) backupCommand(ctx context.Context, flags ...string) *exec.Cmd {
	args := []string{"backup", "run", "--json", "--store", "standard=" + v.storeURL(v.source.bucket), "--to", v.backupURL()}
	return v.command(ctx, append(args, flags...)...)
}

// runForJSON measures a command and decodes its output.
func runForJSON[T any](d *deployment, cmd *exec.Cmd) (result T, _ *cost, _ error) {
	var out bytes.Buffer
	cmd.Stdout = &out
	c, err := d.run(cmd)
	if err == nil {
		err = json.Unmarshal(out.Bytes(), &result)
	}
	return result, c, err
}

func (v *vault) backUp(ctx context.Context) (savedSnapshot, *cost, error) {
	return runForJSON[savedSnapshot](v.deployment, v.backupCommand(ctx))
}

// restore measures the copy and the rebuild, and checks that they recover all rows.
func (v *vault) restore(ctx context.Context, rows int) (*cost, error) {
	cmd := v.command(ctx, "backup", "restore", v.backupURL(), "--json", "--store", "standard="+v.storeURL(v.bucket+"/restored"))
	report, c, err := runForJSON[rebuild.Report](v.deployment, cmd)
	if err != nil {
		return nil, err
	}
	if !report.Verified || report.Rows != uint64(rows) {
		return nil, fmt.Errorf("want %d verified rows in the restore: %+v", rows, report)
	}
	return c, nil
}

// backUpDuring runs a continuous backup for as long as work takes.
func (v *vault) backUpDuring(ctx context.Context, every time.Duration, work func() error) ([]savedSnapshot, *cost, error) {
	var out bytes.Buffer
	s := &server{cmd: v.backupCommand(ctx, "--every", every.String())}
	s.cmd.Stdout = &out
	var err error
	s.Process, err = child.Launch("backup", filepath.Join(v.dir, "backup.log"), s.cmd)
	if err != nil {
		return nil, nil, err
	}
	c, err := v.measure(s, work)
	if err := errors.Join(err, s.shutdown()); err != nil {
		return nil, nil, err
	}
	c.steady, c.cpu = true, (s.cmd.ProcessState.UserTime() + s.cmd.ProcessState.SystemTime()).Seconds()
	var saved []savedSnapshot
	for line := range bytes.Lines(out.Bytes()) {
		var next savedSnapshot
		if err := json.Unmarshal(line, &next); err != nil {
			return nil, nil, err
		}
		saved = append(saved, next)
	}
	if len(saved) == 0 {
		return nil, nil, fmt.Errorf("the backup saved no snapshot in %.0f s: %s", c.wall, s.Said())
	}
	return saved, c, nil
}

// inDirectories replaces MinIO with directory buckets, which need far less CPU for each object.
// No requests are counted or delayed.
func inDirectories(work func(context.Context, *deployment) error) func(context.Context, *deployment) error {
	return func(ctx context.Context, d *deployment) error {
		d.directories = filepath.Join(d.dir, "buckets")
		if err := os.Mkdir(d.directories, 0o700); err != nil {
			return err
		}
		return work(ctx, d)
	}
}
