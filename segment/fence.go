package segment

import "github.com/cespare/xxhash/v2"

// FenceFile returns a sealed segment file without rows.
func FenceFile(u UUID, start *Start) ([]byte, error) {
	payload, err := AppendStart(nil, start)
	if err != nil {
		return nil, err
	}
	file := AppendHeader(nil, u)
	if file, err = AppendFrame(file, u, int64(len(file)), KindStart, 0, payload); err != nil {
		return nil, err
	}
	seal := AppendSeal(nil, Seal{Frames: 1, Next: start.Base, Digest: xxhash.Sum64(file)})
	return AppendFrame(file, u, int64(len(file)), KindSeal, uint32(len(file)), seal)
}
