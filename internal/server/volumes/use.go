package volumes

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
)

// IDFile is the file in a data directory that holds its ID.
const IDFile = node.VolumeIDFile

const idBytes = 6

// Writer describes the process that uses a volume.
type Writer struct {
	Address, Run string
	// HoldsDeployment means that the catalog or a bucket is in the data directory.
	HoldsDeployment bool
	Logger          *slog.Logger
}

// Use is one process's use of a volume.
type Use struct {
	node   *node.Node
	writer Writer
	id     string // empty if the directory has none
	lock   *dirLock
}

// Begin withdraws the verdict on n's data directory. Call it before opening a writer there, and End
// after closing the last one. It fails only if it might leave the directory listed as safe.
func Begin(ctx context.Context, n *node.Node, w Writer) (_ *Use, err error) {
	u := &Use{node: n, writer: w}
	if u.lock, err = lockDir(ctx, n.Dir); err != nil {
		return nil, err
	}
	if err := u.begin(ctx); err != nil {
		u.lock.release()
		return nil, err
	}
	return u, nil
}

// adopt gives a data directory its ID. Servers do that since release 0.3.0, so its rows may be older.
func adopt(dir string) (id string, _ error) {
	if err := localtier.AssumeLocalRows(wal.OSFS(false), filepath.Join(dir, node.WriterDir)); err != nil {
		return "", err
	}
	return createID(dir)
}

func (u *Use) begin(ctx context.Context) (err error) {
	if u.id, err = readID(u.node.Dir); err != nil {
		return err
	}
	if u.id == "" {
		if u.id, err = adopt(u.node.Dir); err != nil { // a writer must start on a full disk
			u.writer.Logger.Warn("cannot give this volume an ID, so status will not list it", "error", err)
			return nil
		}
	}
	u.writer.Logger.Info("using volume", "volume", u.id, "dir", u.node.Dir)
	records, err := List(ctx, u.node.Catalog)
	if err != nil {
		return err
	}
	stored, self := find(records, u.id), u.record()
	if !u.lock.first && stored.Version != 0 && stored.Verdict == "" {
		return nil // the record describes the process that is already running here
	}
	self.Version = catalog.AnyVersion
	if _, err := u.node.Catalog.UpdateState(ctx, self.put()); err != nil {
		if stored.Verdict == Safe {
			return fmt.Errorf("record that volume %s is in use again: %w", u.id, err)
		}
		u.writer.Logger.Warn("cannot record that this volume is in use", "error", err)
	}
	if old := obsolete(records, self); len(old) > 0 {
		_, _ = u.node.Catalog.UpdateState(ctx, old...) // the next start tries again, and status does not rely on it
	}
	return nil
}

// End checks the directory and stores the verdict, unless another process still uses it.
func (u *Use) End(ctx context.Context) {
	defer u.lock.release()
	if u.id == "" || !u.lock.last() {
		return
	}
	if err := u.end(ctx); err != nil {
		u.writer.Logger.Warn("cannot record whether this volume is safe to delete; keep it", "volume", u.id, "error", err)
	}
}

func (u *Use) end(ctx context.Context) error {
	records, err := List(ctx, u.node.Catalog)
	if err != nil {
		return err
	}
	self := u.record()
	self.Version = find(records, u.id).Version // so that a delayed commit cannot follow the next start
	if self.Verdict, self.Reason = inspect(ctx, u.node.Catalog, filepath.Join(u.node.Dir, node.WriterDir)); u.writer.HoldsDeployment {
		self.Verdict, self.Reason = Keep, "It holds the deployment's catalog or bucket."
	}
	if _, err := u.node.Catalog.UpdateState(ctx, self.put()); err != nil {
		return err
	}
	u.writer.Logger.Info("checked whether this volume can be deleted", "volume", u.id, "verdict", self.Verdict, "reason", self.Reason)
	return nil
}

func (u *Use) record() Record {
	dir, err := filepath.Abs(u.node.Dir)
	if err != nil {
		dir = u.node.Dir
	}
	return Record{ID: u.id, Address: u.writer.Address, Run: u.writer.Run, Dir: dir}
}

// Withdraw replaces Begin and End in a process that gives no verdict, such as up.
func Withdraw(ctx context.Context, n *node.Node) error {
	if n.Dir == "" {
		return nil
	}
	id, err := readID(n.Dir)
	if id != "" {
		_, err = Forget(ctx, n.Catalog, id)
	}
	return err
}

func find(records []Record, id string) Record {
	if i := slices.IndexFunc(records, func(r Record) bool { return r.ID == id }); i >= 0 {
		return records[i]
	}
	return Record{}
}

// readID returns "" if the directory has no valid ID.
func readID(dir string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dir, IDFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read the volume's ID: %w", err)
	}
	id := strings.TrimSpace(string(text))
	if raw, invalid := hex.DecodeString(id); invalid == nil && len(raw) == idBytes {
		return id, nil
	}
	return "", nil
}

func createID(dir string) (string, error) {
	var raw [idBytes]byte
	_, _ = rand.Read(raw[:]) // it never fails
	id := hex.EncodeToString(raw[:])
	if err := wal.ReplaceFile(wal.OSFS(true), filepath.Join(dir, IDFile), []byte(id+"\n")); err != nil {
		return "", err
	}
	return id, nil
}
