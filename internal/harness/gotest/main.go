package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

func main() {
	var err error
	switch args := os.Args[1:]; {
	case len(args) < 3:
		err = errors.New("usage: tools/gotest NAME [-long | -part=PART] GO_TEST_ARGUMENT")
	case args[0] == execFlag:
		err = execSelected(args[1], args[2:])
	default:
		err = job{dir: args[0], record: args[1], noSkips: os.Getenv("NO_SKIPS") == "1", out: os.Stdout}.run(args[2:])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// job is one run of go test.
type job struct {
	dir     string
	record  string // the file that receives the output of go test -json
	noSkips bool
	out     io.Writer
}

func (j job) run(args []string) error {
	targets, args, err := selector(args)
	if err != nil {
		return err
	}
	var g graph
	if len(targets) > 0 || j.noSkips {
		if g, err = readGraph(j.dir); err != nil {
			return err
		}
	}
	r := newReport(j.out)
	if len(targets) > 0 {
		if args, r.required, err = selectTests(j.dir, j.record+".selected", g.testsReaching(targets...), args); err != nil {
			return err
		}
	}
	r.short, r.noSkips, r.tiers = slices.Contains(args, "-short"), j.noSkips, g.tiers()
	err = j.goTest(args, r)
	return errors.Join(r.finish(filepath.Base(j.record)), err)
}

func (j job) goTest(args []string, r *report) (err error) {
	record, err := os.Create(j.record)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, record.Close()) }()
	// make lint runs vet. The compiler and linker get more memory, which saves them much CPU time.
	cmd := exec.Command("go", append([]string{"test", "-json", "-vet=off", "-toolexec=env GOGC=400", "-timeout=40m"}, args...)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = j.dir, io.MultiWriter(record, r), os.Stderr
	// Keeps the S3 clients from looking for instance credentials, and each from parsing the machine's
	// certificates. The tests' servers have their own.
	cmd.Env = append(cmd.Environ(), "AWS_EC2_METADATA_DISABLED=true", "AWS_CA_BUNDLE=")
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go test: %w; its whole output is in %s", err, j.record)
	}
	return nil
}
