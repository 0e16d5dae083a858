package export

import (
	"regexp"
	"strconv"
	"time"
)

// folderPattern matches what Partitioning.folder returns.
const folderPattern = `(day=\d{4}-\d\d-\d\d/(hour=\d\d?/)?)?`

// folderPrefix starts the name of every data file in a folder.
const folderPrefix = "day="

var anyFolder = regexp.MustCompile(`^` + folderPattern + `$`)

// period counts days or hours from 1970, and is negative before that.
type period int64

func (p Partitioning) length() time.Duration {
	if p == ByHour {
		return time.Hour
	}
	return 24 * time.Hour
}

// periodOf takes Unix nanoseconds. Without partitioning, all rows have the same period.
func (p Partitioning) periodOf(rowTime int64) period {
	if p == "" {
		return 0
	}
	length := int64(p.length())
	n := rowTime / length
	if rowTime%length < 0 {
		n--
	}
	return period(n)
}

// folder ends with a slash, or is empty. A row's year always has four digits.
func (p Partitioning) folder(n period) string {
	if p == "" {
		return ""
	}
	start := time.Unix(int64(n)*int64(p.length()/time.Second), 0).UTC()
	folder := folderPrefix + start.Format(time.DateOnly) + "/"
	if p == ByHour {
		folder += "hour=" + strconv.Itoa(start.Hour()) + "/" // DuckDB reads a leading zero as text
	}
	return folder
}

// anyFolderGlob matches a folder that is no longer known.
func (p Partitioning) anyFolderGlob() string {
	switch p {
	case ByDay:
		return "day=*/"
	case ByHour:
		return "day=*/hour=*/"
	}
	return ""
}
