package kafkaclients

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"syscall"

	"github.com/strandline/strandline/internal/harness/child"
)

// driver is the command of a program in drivers/. The program takes produce, consume or create as
// its argument and a job on standard input. It prints consumed records as JSON until SIGTERM.
type driver []string

func (d driver) run(ctx context.Context, operation string, j job, read func(io.Reader) error) error {
	j.endpoint = j.withDefaults()
	input, err := json.Marshal(j)
	if err != nil {
		return err
	}
	return runProgram(ctx, slices.Concat(d, []string{operation}), bytes.NewReader(input), read)
}

func (d driver) produce(ctx context.Context, j job) error { return d.run(ctx, "produce", j, nil) }

func (d driver) createTopic(ctx context.Context, j job) error { return d.run(ctx, "create", j, nil) }

func (d driver) consume(ctx context.Context, j job, report func(record)) error {
	return d.run(ctx, "consume", j, func(output io.Reader) error {
		for decoder := json.NewDecoder(output); ; {
			var r record
			if err := decoder.Decode(&r); err != nil {
				return err
			}
			report(r)
		}
	})
}

// runProgram passes a program's output to read, which may be nil. When ctx ends, it sends SIGTERM and waits.
func runProgram(ctx context.Context, command []string, input io.Reader, read func(io.Reader) error) error {
	var stderr bytes.Buffer
	output, stdout := io.Pipe()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = input, stdout, &stderr
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, patience
	gone, err := child.Start(cmd)
	if err != nil {
		return err
	}
	go func() {
		<-gone
		stdout.CloseWithError(io.EOF)
	}()
	if read != nil {
		if err = read(output); errors.Is(err, io.EOF) {
			err = nil
		}
	}
	_, _ = io.Copy(io.Discard, output) // returns once the program is gone
	if err != nil || !cmd.ProcessState.Success() {
		return errors.Join(err, fmt.Errorf("%s: %v\n%s", command[0], cmd.ProcessState, &stderr))
	}
	return ctx.Err()
}
