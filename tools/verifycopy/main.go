package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/pflag"
)

const help = `Verify a copy made by MirrorMaker 2, in the direction that its configuration enables.

  verifycopy check mm2.properties    compare every record, and change neither cluster
  verifycopy finish mm2.properties   also set the groups' offsets, and where a copy back starts
  verifycopy prepare mm2.properties  after strandline topics import, set where the copy back starts

It connects with MirrorMaker's settings: TLS with PEM, PKCS12 or JKS stores, and SASL PLAIN, SCRAM or OAUTHBEARER.
Settings with the prefix verifycopy.CLUSTER. replace a cluster's address and all its security settings.
Progress is saved in mm2.properties.verified. Keep that file for switching back.

The exit code is 0 on success, 1 if the copy is not ready, and 2 if it could not be checked.

Flags:
`

type options struct {
	file            string
	finish, prepare bool
	timeout, wait   time.Duration
}

// problem is a reason not to switch the clients. Any other error means that the copy could not be checked.
type problem string

func (p problem) Error() string { return string(p) }

func problemf(format string, args ...any) error { return problem(fmt.Sprintf(format, args...)) }

func isProblem(err error) bool { return errors.As(err, new(problem)) }

func main() { os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr)) }

func run(ctx context.Context, args []string, stdout, stderr io.Writer) (code int) {
	o, err := parseArguments(args, stdout)
	if err == nil {
		err = verify(ctx, o, stdout)
	}
	switch {
	case err == nil || errors.Is(err, pflag.ErrHelp):
		return 0
	case isProblem(err):
		fmt.Fprintln(stdout, "FAILED:", err)
		return 1
	default:
		fmt.Fprintln(stderr, "verifycopy:", err)
		return 2
	}
}

func parseArguments(args []string, stdout io.Writer) (o options, err error) {
	flags := pflag.NewFlagSet("verifycopy", pflag.ContinueOnError)
	flags.DurationVar(&o.timeout, "timeout", 2*time.Minute, "how long to retry each request")
	flags.DurationVar(&o.wait, "wait", 2*time.Minute, "how long finish and prepare wait for MirrorMaker's session to end")
	flags.Usage = func() { fmt.Fprint(stdout, help, flags.FlagUsages()) }
	if err := flags.Parse(args); err != nil {
		return o, fmt.Errorf("%w; see --help", err)
	}
	o.finish, o.prepare, o.file = flags.Arg(0) == "finish", flags.Arg(0) == "prepare", flags.Arg(1)
	if flags.NArg() != 2 || !o.finish && !o.prepare && flags.Arg(0) != "check" {
		return o, errors.New("expected prepare, check or finish, and MirrorMaker's properties file; see --help")
	}
	if o.timeout < time.Second {
		return o, errors.New("--timeout must be at least 1s")
	}
	return o, nil
}
