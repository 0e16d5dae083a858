package export

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

const (
	recordMagic = "strandline-export"
	// recordVersion 2 has packed cursors, which release 0.6.0 would read as empty.
	recordVersion = 2
)

var errNewerRecord = errors.New("a newer version of strandline wrote it; upgrade this one")

// record is what the destination stores besides data.
type record interface {
	binding | checkpoint | streamList
	valid() bool
}

// recordHeader is the line before a record's JSON.
func recordHeader(version int, body []byte) []byte {
	return fmt.Appendf(nil, "%s %d %x", recordMagic, version, sha256.Sum256(body))
}

func encodeRecord[R record](r R) ([]byte, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	return slices.Concat(recordHeader(recordVersion, body), []byte{'\n'}, body), nil
}

func decodeRecord[R record](data []byte) (r R, _ error) {
	header, body, _ := bytes.Cut(data, []byte{'\n'})
	var version int
	_, err := fmt.Sscanf(string(header), recordMagic+" %d", &version)
	if err == nil && version > recordVersion {
		return r, errNewerRecord
	}
	if !bytes.Equal(header, recordHeader(max(version, 1), body)) {
		return r, errors.New("its checksum is wrong")
	}
	if err := json.Unmarshal(body, &r); err != nil {
		return r, err
	}
	if !r.valid() {
		return r, errors.New("a field is missing or out of range")
	}
	return r, nil
}

func readRecord[R record](ctx context.Context, to Destination, name string) (r R, version string, _ error) {
	data, version, err := to.read(ctx, name)
	if err != nil {
		return r, "", fmt.Errorf("read %s: %w", name, err)
	}
	r, err = decodeRecord[R](data)
	if errors.Is(err, errNewerRecord) {
		return r, "", fmt.Errorf("read %s: %w", name, err)
	}
	if err != nil {
		return r, "", damaged(name, "is corrupt: "+err.Error())
	}
	return r, version, nil
}

func writeRecord[R record](ctx context.Context, to Destination, name string, r R, version string) (string, error) {
	data, err := encodeRecord(r)
	if err != nil {
		return "", err
	}
	version, err = to.write(ctx, name, data, version)
	if err != nil {
		return "", fmt.Errorf("write %s: %w", name, err)
	}
	return version, nil
}

func damaged(name, problem string) error {
	return fmt.Errorf("%w: %s %s; restore its latest version, or export everything again with a new folder as --to", ErrDamaged, name, problem)
}

// readOrCreate creates a missing record, unless a file exists that is only ever written after it.
func readOrCreate[R record](ctx context.Context, to Destination, name string, isLater func(string) bool, initial func() (R, error)) (R, string, error) {
	r, version, err := readRecord[R](ctx, to, name)
	if !errors.Is(err, errAbsent) {
		return r, version, err
	}
	later, err := to.find(ctx, isLater)
	if err != nil {
		return r, "", err
	}
	if later != "" {
		// Another process may have written both since the first read.
		r, version, err = readRecord[R](ctx, to, name)
		if errors.Is(err, errAbsent) {
			err = damaged(name, "is missing, although "+later+" exists")
		}
		return r, version, err
	}
	r, err = initial()
	if err != nil {
		return r, "", err
	}
	version, err = writeRecord(ctx, to, name, r, "")
	if errors.Is(err, errChanged) {
		return readRecord[R](ctx, to, name)
	}
	return r, version, err
}
