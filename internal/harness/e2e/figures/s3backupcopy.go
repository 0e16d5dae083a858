//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const (
	backupMiB = 256
	// fixedRoundRequests covers the identity checks, the manifests and the first page of each listing.
	fixedRoundRequests = 50
	// listingsPerRun counts two of the source, and one of the destination by each new process.
	listingsPerRun = 3
	keysPerPage    = 1000
)

// backupLargeObjects copies full slots and the objects that they were compacted into.
func backupLargeObjects(ctx context.Context, v *vault) error {
	w, err := v.source.writer(ctx)
	if err != nil {
		return err
	}
	batches := v.scaled(500)
	if err := errors.Join(w.appendMegabytes(ctx, batches), w.shutdown()); err != nil {
		return err
	}
	if _, err := v.source.settle(ctx); err != nil {
		return err
	}
	return v.compareCopies(ctx, batches*rowsPerMegabyte)
}

func backupSmallObjects(ctx context.Context, v *vault) error {
	objects := v.scaled(3000)
	if err := v.source.createObjects(ctx, objects); err != nil {
		return err
	}
	return v.compareCopies(ctx, objects)
}

func (v *vault) compareCopies(ctx context.Context, rows int) error {
	download, upload, err := v.copyWithS5cmd(ctx)
	if err != nil {
		return err
	}
	saved, first, err := v.backUp(ctx)
	if err != nil {
		return err
	}
	if upload.UploadedBytes < saved.Bytes {
		return fmt.Errorf("s5cmd uploaded only %d of %d bytes", upload.UploadedBytes, saved.Bytes)
	}
	restore, err := v.restore(ctx, rows)
	if err != nil {
		return err
	}
	v.row(fmt.Sprintf("s5cmd, download of %d objects", saved.Objects), download.wall, "s", target{}, download)
	v.row("s5cmd, their upload", upload.wall, "s", target{}, upload)
	compare := func(work string, c *cost) {
		v.row(work, c.wall, "s", target{}, c)
		v.row("  speed compared with s5cmd", (download.wall+upload.wall)/c.wall, "x", atLeast(0.8), nil)
		v.row("  memory", c.peakMiB(), "MiB", atMost(backupMiB), nil)
	}
	compare("first backup", first)
	compare("restore, with its rebuild", restore)
	return nil
}

// copyWithS5cmd goes through a directory, because s5cmd leaves a direct copy to the server.
func (v *vault) copyWithS5cmd(ctx context.Context) (download, upload *cost, err error) {
	env, err := v.s5cmdEnv(ctx)
	if err != nil {
		return nil, nil, err
	}
	copyAll := func(from, to string) (*cost, error) {
		cmd := exec.CommandContext(ctx, pinnedTool, "s5cmd", "--endpoint-url", "http://"+v.proxy.Endpoint(), "--log", "error", "cp", from, to)
		cmd.Env = env
		c, err := v.run(cmd)
		c.peak = 0 // that of the script
		return c, err
	}
	files := filepath.Join(v.dir, "files") + "/"
	download, err = copyAll("s3://"+v.source.bucket+"/*", files)
	if err != nil {
		return nil, nil, err
	}
	upload, err = copyAll(files, "s3://"+v.bucket+"/s5cmd/")
	return download, upload, errors.Join(err, os.RemoveAll(files))
}

// backupManyObjects measures the memory of each command, and a round in which nothing changed.
func backupManyObjects(objects int) func(context.Context, *deployment) error {
	return withVault(func(ctx context.Context, v *vault) error {
		n := v.scaled(objects)
		if err := v.source.createObjects(ctx, n); err != nil {
			return err
		}
		saved, c, err := v.backUp(ctx)
		if err != nil {
			return err
		}
		if saved.Objects < n {
			return fmt.Errorf("the snapshot has %d objects, want at least %d", saved.Objects, n)
		}
		v.row(fmt.Sprintf("first backup of %d objects, memory", saved.Objects), c.peakMiB(), "MiB", atMost(backupMiB), c)
		if err := v.unchangedRound(ctx); err != nil {
			return err
		}
		if err := v.verifyAndPrune(ctx); err != nil {
			return err
		}
		c, err = v.restore(ctx, n)
		if err != nil {
			return err
		}
		v.row("restore, memory", c.peakMiB(), "MiB", atMost(backupMiB), c)
		return nil
	})
}

func (v *vault) verifyAndPrune(ctx context.Context) error {
	for _, args := range [][]string{{"verify"}, {"verify", "--deep"}, {"prune", "--keep", "7d"}} {
		c, err := v.run(v.command(ctx, slices.Concat([]string{"backup"}, args, []string{v.backupURL()})...))
		if err != nil {
			return err
		}
		v.row(strings.Join(args, " ")+", memory", c.peakMiB(), "MiB", atMost(backupMiB), c)
	}
	return nil
}

func (v *vault) unchangedRound(ctx context.Context) error {
	saved, c, err := v.backUp(ctx)
	if err != nil {
		return err
	}
	v.row("unchanged round of a new process, copies", float64(saved.CopiedObjects), "objects", atMost(0), c)
	v.row("  memory", c.peakMiB(), "MiB", atMost(backupMiB), nil)
	if v.directories != "" {
		return nil
	}
	allowed := fixedRoundRequests + listingsPerRun*saved.Objects/keysPerPage
	v.row("  requests", float64(c.Reads+c.Writes+c.Lists), "requests", atMost(float64(allowed)), nil)
	v.row("  writes", float64(c.Writes), "PUT", atMost(1), nil)
	return nil
}
