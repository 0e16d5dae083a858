package cli

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// doctorFlags say which buckets are examined; no catalog is needed, nor a deployment.
type doctorFlags struct {
	dir    string
	stores []string
	accept bool
}

const acceptVersionedHelp = "allow a bucket with versioning or object lock, where deletes do not free storage"

func (a *diagnoseCommands) doctorCommand() *cobra.Command {
	f := &doctorFlags{}
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check that a bucket supports what Strandline needs",
		Long: "Tests conditional writes, copies, listings, deletes and bucket settings with temporary objects under meta/doctor/. Uses " +
			"about 400 requests and 20 MiB, and is safe on a running deployment.\n\n" +
			"Exits 0 if all required checks pass, 1 if one fails or cannot be completed, and 5 if the store is unreachable. up, " +
			"writer and auditor run a shorter check at startup and refuse a bucket that fails it.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.doctor(cmd.Context(), f) },
	}
	fs := cmd.Flags()
	fs.StringVar(&f.dir, "dir", "", "check the local bucket in this data directory (default: strandline-data, unless --store is set)")
	fs.StringArrayVar(&f.stores, "store", nil, "buckets of a storage class, as CLASS=URL[,URL…]; repeat for each class")
	fs.BoolVar(&f.accept, "accept-versioned", false, acceptVersionedHelp)
	return cmd
}

// buckets are what is to be examined.
func (f *doctorFlags) buckets() ([]node.ClassSpec, error) {
	if len(f.stores) > 0 {
		return node.ParseClasses(f.stores)
	}
	dir := f.dir
	if dir == "" {
		dir = node.DefaultDir()
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, usage("--dir: %w", err)
	}
	file := (&url.URL{Scheme: "file", Path: filepath.Join(abs, "bucket")}).String()
	return []node.ClassSpec{{Class: string(segment.ClassStandard), URLs: []string{file}}}, nil
}

func (a *diagnoseCommands) doctor(ctx context.Context, f *doctorFlags) error {
	specs, err := f.buckets()
	if err != nil {
		return err
	}
	var found []examined
	var errs []error // a bucket that is away is no reason to leave the others unexamined
	for _, spec := range specs {
		for _, raw := range spec.URLs {
			if ctx.Err() != nil {
				return firstOf(context.Cause(ctx), a.printExamined(found))
			}
			e, err := a.examine(ctx, spec.Class, raw, f.accept)
			if e != nil {
				found = append(found, *e)
			}
			errs = append(errs, err)
		}
	}
	if err := firstOf(errors.Join(errs...), a.printExamined(found)); err != nil {
		return err
	}
	for _, e := range found {
		if !e.OK() {
			return &exitError{code: exitFailed}
		}
	}
	return nil
}

// examined is one bucket's report.
type examined struct {
	class string
	doctor.Report
	whole bool // false: it ended early
}

// examine opens a bucket and runs the doctor on it. What was seen before an error is given
// with it.
func (a *diagnoseCommands) examine(ctx context.Context, class, raw string, accept bool) (*examined, error) {
	d, err := node.OpenDriver(ctx, raw, node.ModeRead)
	var denied *objstore.Error
	if errors.As(err, &denied) && errors.Is(denied, objstore.ErrDenied) && denied.Op == string(objstore.OpList) && strings.Contains(err.Error(), "AccessDenied") {
		// Not for a wrong key or an untrusted certificate.
		err = fmt.Errorf("%w (doctor needs the s3:ListBucket permission)", err)
	}
	if err != nil {
		return nil, err
	}
	bar := a.progressOf(-1, "checks")
	report, err := doctor.Run(ctx, d, doctor.Options{
		Prefix: segment.DoctorPrefix, Kept: segment.CanMatchLiveKey, AcceptVersioned: accept,
		Progress: func(_, _ int, check string) { bar.Describe(check); _ = bar.Add(1) }, // a bar that cannot be drawn is no reason to stop
	})
	_ = bar.Finish() // likewise
	return &examined{class, report, err == nil}, errors.Join(err, d.Close())
}
