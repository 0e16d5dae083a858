package export

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/streams/forgotten"
)

const hashBytes = 8

// streamSet collects the hashes of a file's streams.
type streamSet struct {
	hashes   []forgotten.NameHash
	distinct int // as of the last compact
	latest   string
}

func (s *streamSet) add(stream string) {
	const minCompacted = 1 << 12
	if stream == s.latest {
		return
	}
	s.latest, s.hashes = stream, append(s.hashes, forgotten.HashOf(stream))
	if len(s.hashes) >= 2*max(s.distinct, minCompacted) {
		s.compact()
	}
}

func (s *streamSet) compact() {
	slices.Sort(s.hashes)
	s.hashes = slices.Compact(s.hashes)
	s.distinct = len(s.hashes)
}

func (s *streamSet) encode() []byte {
	s.compact()
	data := make([]byte, 0, hashBytes*len(s.hashes))
	for _, h := range s.hashes {
		data = binary.BigEndian.AppendUint64(data, uint64(h))
	}
	return data
}

// streamList records which streams a data file has, so that no run needs the file to tell.
type streamList struct {
	Streams []byte `json:"streams,omitempty"` // from streamSet.encode
}

func (s streamList) valid() bool { return len(s.Streams) > 0 && len(s.Streams)%hashBytes == 0 }

func (l *ledger) listName(number int64) string {
	return fmt.Sprintf("%s%s-%08d.streams", stateDir, l.part, number)
}

// saveList follows the publication of the next file, so every process that calls it writes the same list.
func (l *ledger) saveList(ctx context.Context, list streamList) error {
	if !list.valid() { // release 0.6.0 committed the file
		return nil
	}
	_, err := writeRecord(ctx, l.to, l.listName(l.state.Files+1), list, "")
	if errors.Is(err, errChanged) {
		return nil
	}
	return err
}

// holders are the confirmed files that have rows of some streams.
type holders struct {
	files    []string
	example  string   // one of the streams that they have
	unlisted []string // the files without a readable list, which may have any stream
}

// findHolders reads the list of each confirmed file.
func (l *ledger) findHolders(ctx context.Context, streams []string) (found holders, _ error) {
	wanted := make(map[forgotten.NameHash]string, len(streams))
	for _, name := range streams {
		wanted[forgotten.HashOf(name)] = name
	}
	for number := int64(1); number <= l.state.Files; number++ {
		list, _, err := readRecord[streamList](ctx, l.to, l.listName(number))
		if errors.Is(err, errAbsent) || errors.Is(err, ErrDamaged) {
			found.unlisted = append(found.unlisted, l.fileName(number))
			continue
		}
		if err != nil {
			return found, err
		}
		for hash := range slices.Chunk(list.Streams, hashBytes) {
			if name, ok := wanted[forgotten.NameHash(binary.BigEndian.Uint64(hash))]; ok {
				found.files, found.example = append(found.files, l.fileName(number)), name
				break
			}
		}
	}
	return found, nil
}
