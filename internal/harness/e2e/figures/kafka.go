//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/strandline/strandline/internal/harness/apachekafka"
	"github.com/strandline/strandline/internal/harness/faultproxy"
)

// kafkaBench is one run of the comparison with Apache Kafka.
type kafkaBench struct {
	*s3Bench
	scratch string // a directory on a disk
	rounds  int
	setups  []setup
	jvm     apachekafka.Java
	apache  *apachekafka.Broker
	client  *net.TCPAddr

	// These override the sustained loads, unless they are 0.
	duration time.Duration
	rate     int

	topics  int           // how many were created
	warmed  time.Duration // how long the JVMs have run unmeasured loads
	figures []figure      // those that are not printed yet
	samples map[series][]float64
}

// figure has a row for each of Strandline's setups.
type figure struct {
	name     string
	peer     string  // the name of Kafka's figure, if it differs
	ratios   targets // to the baseline
	baseline setup   // by default Kafka with an fsync per batch
	ceiling  float64 // a target for the value itself
	floor    float64 // likewise
	only     setup   // limits the ceiling to one setup
}

type targets map[setup]target

type series struct {
	figure string
	setup  setup
}

func runKafka(ctx context.Context, args []string) error {
	b := &kafkaBench{s3Bench: &s3Bench{profile: faultproxy.S3Profile(), out: os.Stdout}, samples: map[series][]float64{}}
	all := []setup{apacheDefault, apacheFsync, plainUp, mirroredS3, plainS3, relayedS3}
	fs := flag.NewFlagSet("figures kafka", flag.ExitOnError)
	rows := fs.String("rows", "", fmt.Sprint("comma-separated names or patterns of ", workloads(), "; by default all but ", sustainedWorkloads()))
	setups := fs.String("setups", "", fmt.Sprint("the same of ", all))
	dir := fs.String("dir", os.TempDir(), "directory for MinIO; everything else is in TMPDIR, which must be on a disk")
	fs.StringVar(&b.binary, "binary", "bin/strandline", "the binary to measure")
	fs.Float64Var(&b.scale, "scale", 1, "factor on durations and on the buffer that drains; the targets apply at 1")
	fs.IntVar(&b.rounds, "rounds", 3, "rounds of each short load")
	fs.DurationVar(&b.duration, "duration", 0, fmt.Sprint("length of each load of ", sustainedWorkloads(), " (default: 5 to 15 minutes)"))
	fs.IntVar(&b.rate, "rate", 0, "records per second of their keyed loads (default: 2000, or 10000 in busy-10000, 12000 in zones-clients, and 50000 in zones-48 and its variants)")
	fs.DurationVar(&b.timeout, "timeout", time.Hour, "time limit per deployment, besides -duration")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if b.scale < 0.01 || b.rounds < 1 || fs.NArg() > 0 {
		return errors.New("kafka takes only flags, with -scale at least 0.01 and -rounds at least 1; see kafka -h")
	}
	if b.duration < 0 || b.rate < 0 {
		return errors.New("-duration and -rate must not be negative")
	}
	b.timeout += 2 * b.duration // a cluster runs two loads
	selected, err := matching("-rows", cmp.Or(*rows, "*"), workloads())
	if err != nil {
		return err
	}
	if *rows == "" {
		selected = slices.DeleteFunc(selected, func(w workload) bool { return w.sustained })
	}
	if b.setups, err = matching("-setups", cmp.Or(*setups, "*"), all); err != nil {
		return err
	}
	return b.withMinio(ctx, *dir, func() error { return b.withJVMs(ctx, func() error { return b.tables(ctx, selected) }) })
}

// tables prints a table per group. A missed target is reported; only a failed measurement is an error.
func (b *kafkaBench) tables(ctx context.Context, selected []workload) error {
	b.printf("Medians of %d rounds at scale %g, on %d cores. Ratios are to Kafka with flush.messages=1, or in wide-* and cluster to its defaults.\n", b.rounds, b.scale, runtime.NumCPU())
	b.printf("Sizes are those of the values before compression. CPU is that of all servers and PostgreSQL.\n")
	start := time.Now()
	for len(selected) > 0 {
		n, name := 1, selected[0].group()
		for n < len(selected) && selected[n].group() == name {
			n++
		}
		b.printf("\n%v at %v\n", selected[:n], time.Since(start).Round(time.Second))
		b.check(name, errors.Join(b.measureGroup(ctx, selected[:n]), b.printFigures()))
		if selected = selected[n:]; ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return b.summary(start)
}

func (b *kafkaBench) measureGroup(ctx context.Context, group []workload) error {
	w := group[0]
	if w.sustained {
		return b.sustain(ctx, w)
	}
	if !w.long {
		return b.alternate(ctx, group, b.setups)
	}
	if !slices.Contains(b.setups, w.setups[0]) {
		return nil
	}
	if w.peer != nil && b.samples[series{defaultRate(w.partitions).name, apacheFsync}] == nil {
		if err := b.alternate(ctx, []workload{*w.peer}, slices.DeleteFunc(slices.Clone(b.setups), setup.ours)); err != nil {
			return err
		}
		b.figures = nil
	}
	return (&trial{kafkaBench: b, setup: w.setups[0]}).run(ctx, group)
}

// alternate warms both JVMs with the workloads, and then lets the setups take turns.
func (b *kafkaBench) alternate(ctx context.Context, group []workload, setups []setup) error {
	const warmUpSeconds = 20
	for warm := false; !warm; warm = b.warmed.Seconds() >= warmUpSeconds*b.scale {
		start := time.Now()
		if err := (&trial{kafkaBench: b, setup: apacheDefault, discard: true}).run(ctx, group); err != nil {
			return err
		}
		b.warmed += time.Since(start)
	}
	for _, s := range slices.Repeat(setups, b.rounds) {
		own := slices.DeleteFunc(slices.Clone(group), func(w workload) bool { return s.ours() && !slices.Contains(w.setups, s) })
		if len(own) == 0 {
			continue
		}
		if err := (&trial{kafkaBench: b, setup: s}).run(ctx, own); err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
	}
	return nil
}

func (b *kafkaBench) printFigures() error {
	w := tabwriter.NewWriter(b.out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "WORK\tSETUP\tMEDIAN (RANGE)\tKAFKA\tKAFKA, FSYNC\tRATIO\tTARGET\t")
	for _, f := range b.figures {
		peer := cmp.Or(f.peer, f.name)
		unsynced, synced := b.samples[series{peer, apacheDefault}], b.samples[series{peer, apacheFsync}]
		for _, s := range b.setups {
			own := b.samples[series{f.name, s}]
			if !s.ours() || own == nil {
				continue
			}
			var ratio, bound, verdict string
			if base := b.samples[series{peer, cmp.Or(f.baseline, apacheFsync)}]; base != nil {
				ratio = number(median(own)/median(base)) + " x"
				if bound, verdict = b.judge(f.ratios[s], median(own)/median(base)); bound != "" {
					bound += " x"
				}
			}
			if f.floor > 0 {
				bound, verdict = b.judge(atLeast(f.floor), median(own))
			}
			if f.ceiling > 0 && cmp.Or(f.only, s) == s {
				bound, verdict = b.judge(atMost(f.ceiling), median(own))
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", f.name, s, spread(own), spread(unsynced), spread(synced), ratio, bound, verdict)
		}
	}
	b.figures = nil
	return w.Flush()
}

func spread(samples []float64) string {
	switch len(samples) {
	case 0:
		return "-"
	case 1:
		return number(samples[0])
	}
	return fmt.Sprintf("%s (%s-%s)", number(median(samples)), number(slices.Min(samples)), number(slices.Max(samples)))
}

func number(v float64) string {
	if v >= 100 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3g", v)
}
