package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// checkpoint is what earlier runs established about one partition, in one direction.
type checkpoint struct {
	// Switched has the ends at the last finish. MirrorMaker copies only later records.
	Switched position `json:"switched,omitzero"`
	// Verified is where the comparison continues.
	Verified position `json:"verified,omitzero"`
}

// progress is the file that is kept between runs.
type progress struct {
	// Finished is the last finished direction. It comes first, so that its line can be removed.
	Finished   string                `json:"finished,omitempty"`
	Partitions map[string]checkpoint `json:"partitions"`
	// Prepared has the checkpointKey of partition 0 of each imported topic whose copy back is set up.
	Prepared []string `json:"prepared,omitempty"`

	path  string
	saved time.Time
}

// checkpointKey changes if either topic is created again.
func checkpointKey(id kafkaclient.PartitionID, source, target *cluster) string {
	return fmt.Sprintf("%s %s/%x %s/%x", id, source.Name, source.topics[id.Topic].ID, target.Name, target.topics[id.Topic].ID)
}

func loadProgress(path string) (*progress, error) {
	p := &progress{path: path}
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, p)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("reading %s: %w; restore it, or delete it if no client has switched yet", path, err)
	}
	if p.Partitions == nil {
		p.Partitions = map[string]checkpoint{}
	}
	return p, nil
}

func (p *progress) save() error {
	text, err := json.MarshalIndent(p, "", " ")
	if err == nil {
		err = replaceFile(p.path, append(text, '\n'))
	}
	if err != nil {
		return fmt.Errorf("saving progress: %w; make the directory writable, and run this again", err)
	}
	p.saved = time.Now()
	return nil
}

// saveIfDue limits the work that an interrupted run loses.
func (p *progress) saveIfDue() error {
	if time.Since(p.saved) < 5*time.Second {
		return nil
	}
	return p.save()
}

func replaceFile(path string, text []byte) error {
	f, err := os.Create(path + ".tmp")
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
