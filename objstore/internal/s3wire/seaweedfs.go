package s3wire

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// The first SeaweedFS without known losses. 4.24 stopped deleting a volume after a read error, 4.34
// made vacuums crash-safe, 4.39 completed listings, and 4.43 made removing empty folders safe.
const seaweedFSMajor, seaweedFSMinor = 4, 43

// seaweedFSVersion matches a Server header such as "SeaweedFS 30GB 4.53".
var seaweedFSVersion = regexp.MustCompile(` (\d{1,4})\.(\d{1,4})\b`)

func isSeaweedFS(server string) bool { return strings.HasPrefix(server, "SeaweedFS") }

// defectOf returns Settings.Defect for a Server header. Old versions of SeaweedFS send no number.
func defectOf(server string) string {
	if !isSeaweedFS(server) {
		return ""
	}
	name := "a SeaweedFS that does not report its version"
	if version := seaweedFSVersion.FindStringSubmatch(server); version != nil {
		major, _ := strconv.Atoi(version[1]) // the pattern admits only short numbers
		minor, _ := strconv.Atoi(version[2])
		if cmp.Or(cmp.Compare(major, seaweedFSMajor), cmp.Compare(minor, seaweedFSMinor)) >= 0 {
			return ""
		}
		name = "SeaweedFS" + version[0]
	}
	return fmt.Sprintf("%s can lose objects or omit them from listings; upgrade SeaweedFS to %d.%d or newer", name, seaweedFSMajor, seaweedFSMinor)
}

// PutSum returns the checksum for a PUT to this server, and leaves the body at its start.
// SeaweedFS accepts a CRC-32C without checking it, so it gets an MD5.
func PutSum(server string, body io.ReadSeeker, size int64) (PartSum, error) {
	if isSeaweedFS(server) {
		return md5Sum(body, size)
	}
	sum, err := Checksum(body, size)
	return PartSum{CRC32C: sum}, err
}
