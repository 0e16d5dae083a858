package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func (a *diagnoseCommands) inspectCommand() *cobra.Command {
	var b backendFlags
	var class string
	var list int
	var rows bool
	cmd := &cobra.Command{
		Use:   "inspect FILE|KEY",
		Short: "Show the structure of a segment file or object",
		Long: "FILE is a local segment file or a downloaded object. Any other argument is treated as a key in the bucket selected by " +
			"--dir or --store. Needs no catalog and changes nothing.\n\n" +
			"--rows marks each row of a Kafka transaction as committed, open, aborted or void, or as unknown without a catalog.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := os.Stat(args[0]); err == nil {
				if rows {
					return usage("--rows takes a key in the bucket, but %s is a file", args[0])
				}
				return a.inspectFile(cmd.Context(), args[0], list)
			} else if relayobject.IsKey(args[0]) {
				return usage("%s is a relay object, which is encrypted and cannot be inspected; use strandline explain", args[0])
			} else if _, keyErr := segment.ParseKey(args[0]); keyErr != nil {
				return usage("%q is neither a file (%w) nor a key: %w", args[0], err, keyErr)
			}
			return a.inspectKey(cmd.Context(), &b, class, args[0], list, rows)
		},
	}
	b.register(cmd.Flags())
	cmd.Flags().StringVar(&class, "class", string(segment.ClassStandard), "storage class of the bucket that holds the key")
	cmd.Flags().IntVar(&list, "list", 20, "maximum number of frames or chunks to list")
	cmd.Flags().BoolVar(&rows, "rows", false, "print the rows in the object KEY as NDJSON, including deleted ones")
	return cmd
}

// show prints a description; one with a problem has the exit code of damage.
func (a *diagnoseCommands) show(d interface{ Text() string }, problem string) error {
	err := a.printText(d)
	if err == nil && problem != "" {
		return &exitError{code: exitDamage}
	}
	return err
}

func (a *app) printText(d interface{ Text() string }) error {
	if a.json {
		return a.printJSON(d)
	}
	_, err := fmt.Fprint(a.out, d.Text())
	return err
}

// inspectFile tells the two kinds of file apart by name and header: a segment has
// one, an object has its footer at the end.
func (a *diagnoseCommands) inspectFile(ctx context.Context, path string, list int) (err error) {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = firstOf(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.IsDir() {
		return usage("%s is a directory; specify a file", path)
	}
	head := make([]byte, segment.HeaderBytes)
	if _, err := f.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if _, err := segment.ParseHeader(head); err == nil || filepath.Ext(path) == ".seg" {
		d, err := segment.DescribeSegment(f, info.Size(), list)
		if err != nil {
			return err
		}
		return a.show(d, d.Problem)
	}
	return a.showObject(ctx, info.Size(), list, func(offset, n int64) ([]byte, error) {
		part := make([]byte, n)
		_, err := f.ReadAt(part, offset)
		return part, err
	})
}

// inspectKey describes an object of the bucket; the small records are printed as
// they stand, once they prove valid.
func (a *diagnoseCommands) inspectKey(ctx context.Context, b *backendFlags, class, key string, list int, rows bool) (err error) {
	t, err := b.openWith(ctx, a.app, node.ModeRead, node.OpenWithoutCatalog)
	if err != nil {
		return err
	}
	defer func() { err = closing(err, t) }()
	set, err := t.Classes.Set(class)
	if err != nil {
		return usage("--class: %w", err)
	}
	store := set.First()
	info, err := store.Head(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("%w; strandline status --verbose shows object counts", err)
	}
	if err != nil {
		return err
	}
	k, err := segment.ParseKey(key)
	if err != nil {
		return err
	}
	switch k.Kind {
	case segment.KeySlot, segment.KeyStream, segment.KeyPack:
		if rows {
			return a.printObjectRows(ctx, b, store, key)
		}
		return a.showObject(ctx, info.Size, list, func(offset, n int64) ([]byte, error) {
			part, _, err := store.ReadRange(ctx, key, offset, n)
			return part, err
		})
	case segment.KeyMirror:
		return a.printText(mirrorKeyInfo{Key: key, Kind: k.Kind.String(), Bytes: info.Size})
	case segment.KeyProducerWindow:
		table, at, _, err := producerwindow.Read(ctx, store, k.Chain)
		if err != nil {
			return err
		}
		return a.printJSON(map[string]uint64{"producers": uint64(table.Len()), "next_seq": uint64(at.Next), "slot": uint64(at.Slot)})
	case segment.KeyJournal:
		body, _, err := store.ReadAll(ctx, key, journal.MaxRecordBytes)
		if err != nil {
			return err
		}
		record, err := journal.Decode(body)
		if err != nil {
			return err
		}
		record.Redact()
		return a.printJSON(record)
	default:
		body, _, err := store.ReadAll(ctx, key, 1<<20)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(a.out, "%s\n", body)
		return err
	}
}

// mirrorKeyInfo describes a mirror key without reading it.
type mirrorKeyInfo struct {
	Key   string `json:"key"`
	Kind  string `json:"kind"`
	Bytes int64  `json:"bytes"`
}

func (k mirrorKeyInfo) Text() string {
	return fmt.Sprintf("%s is an encryption key for mirrored rows (%d bytes). Its contents are secret and are not shown.\n", k.Key, k.Bytes)
}

// showObject reads as much of an object's end as its footer needs, and then verifies its chunks.
func (a *diagnoseCommands) showObject(ctx context.Context, size int64, list int, read objread.RangeReader) error {
	n := int64(segment.TailBytes)
	for {
		b, err := read(max(size-n, 0), min(n, size))
		if err != nil {
			return err
		}
		d, need, err := segment.DescribeObject(b, size, list)
		if err != nil {
			return err
		}
		if need > 0 {
			n = need
			continue
		}
		if d.Problem == "" {
			d.Problem, err = chunkProblem(ctx, loadedTail{b, size}, read)
		}
		return firstOf(a.show(d, d.Problem), err)
	}
}

// chunkProblem describes the first corrupt chunk of an object with a valid footer, or returns "".
func chunkProblem(ctx context.Context, end loadedTail, read objread.RangeReader) (string, error) {
	tail, err := objread.Footer(ctx, end, objread.Object{TailBytes: int64(len(end.bytes))})
	if err == nil {
		err = objread.VerifyChunks(tail.Footer, read)
	}
	if !objread.IsDamaged(err) {
		return "", err
	}
	problem, _, _ := strings.Cut(err.Error(), "; nothing was changed") // the rest recommends this command
	return problem, nil
}

// loadedTail is an objread.Store for the end of a file or object that has been read already.
type loadedTail struct {
	bytes []byte
	size  int64
}

func (t loadedTail) ReadSuffix(context.Context, string, int64) ([]byte, objstore.Info, error) {
	return t.bytes, objstore.Info{Size: t.size}, nil
}
