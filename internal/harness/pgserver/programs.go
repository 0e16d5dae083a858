//go:build unix

package pgserver

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

var errNotInstalled = errors.New("no PostgreSQL server found; install version 14 or newer " +
	"(apt-get install postgresql, brew install postgresql, or without root: conda install -c conda-forge postgresql) " +
	"and, except on Debian and Ubuntu, put initdb on PATH")

// place is where the programs are looked for. Tests have places of their own.
type place struct {
	chosen   string // if set, the only folder to use
	versions string // holds VERSION/bin, as Debian lays them out
	pgConfig string // the program that knows where others put them
}

func debian() place {
	return place{chosen: os.Getenv("PGBIN"), versions: "/usr/lib/postgresql", pgConfig: "pg_config"}
}

// programs returns the folder with initdb, postgres and pg_basebackup.
func (p place) programs(ctx context.Context) (string, error) {
	if p.chosen != "" {
		return p.chosen, nil
	}
	if bin := p.find(ctx); bin != "" {
		return bin, nil
	}
	if initdb, err := exec.LookPath("initdb"); err == nil && complete(filepath.Dir(initdb)) {
		return filepath.Dir(initdb), nil
	}
	return "", errNotInstalled
}

// find takes the newest version there is.
func (p place) find(ctx context.Context) string {
	dirs, _ := filepath.Glob(filepath.Join(p.versions, "*", "bin")) // the pattern is ours and well-formed
	best, bestVersion := "", -1
	for _, dir := range dirs {
		version, err := strconv.Atoi(filepath.Base(filepath.Dir(dir)))
		if err == nil && version > bestVersion && complete(dir) {
			best, bestVersion = dir, version
		}
	}
	if best != "" {
		return best
	}
	out, err := exec.CommandContext(ctx, p.pgConfig, "--bindir").Output()
	if dir := strings.TrimSpace(string(out)); err == nil && complete(dir) {
		return dir
	}
	return ""
}

func complete(dir string) bool {
	for _, name := range []string{"initdb", "postgres", "pg_basebackup"} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.IsDir() {
			return false
		}
	}
	return true
}

// logTail is what an error quotes of a program's output.
const logTail = 16 << 10

func tail(text []byte) []byte { return text[max(0, len(text)-logTail):] }
