package s3wire

import (
	"io"
	"strings"
)

func isSeaweedFS(server string) bool { return strings.HasPrefix(server, "SeaweedFS") }

// PutSum returns the checksum for a PUT to this server, and leaves the body at its start.
// SeaweedFS accepts a CRC-32C without checking it, so it gets an MD5.
func PutSum(server string, body io.ReadSeeker, size int64) (PartSum, error) {
	if isSeaweedFS(server) {
		return md5Sum(body, size)
	}
	sum, err := Checksum(body, size)
	return PartSum{CRC32C: sum}, err
}
