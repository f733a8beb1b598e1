package yamlfile

import "strings"

const (
	secondDocument = "a second YAML document (---) is not allowed: remove this line"
	endOfDocument  = "the document end marker (...) is not allowed: remove this line"
)

// markerOf returns the error message for the document marker that a line begins with, or "", and the rest of the line.
func markerOf(line string) (why, rest string) {
	switch strings.TrimRight(line[:min(4, len(line))], " \t\n") {
	case "---":
		return secondDocument, line[3:]
	case "...":
		return endOfDocument, line[3:]
	}
	return "", line
}

func isBlankOrComment(line string) bool {
	line = strings.TrimLeft(line, " \t\n")
	return line == "" || line[0] == '#'
}

// checkOneDocument refuses content after the end of the first document, and directives in a plain file.
func (r *Reader) checkOneDocument() bool {
	var end Error
	started := false
	for i, line := range strings.Split(r.Source, "\n") {
		why, rest := markerOf(line)
		if why == endOfDocument || (why != "" && started) {
			end = Error{r.Name, i + 1, 1, why}
		}
		switch {
		case isBlankOrComment(rest):
			started = started || why != ""
		case end.Msg != "":
			r.problems = append(r.problems, end)
			return false
		case started || line[0] != '%':
			started = true
		case r.plain:
			r.ReportAt(Place{i + 1, 1}, "%s", refusedMarks['%'])
		}
	}
	return len(r.problems) == 0
}

// DocumentEnd returns the offset in Source at which the first document with content ends, before any closing marker.
func (r *Reader) DocumentEnd() (end int) {
	hasContent := false
	for line := range strings.Lines(r.Source) {
		why, rest := markerOf(line)
		if why != "" && hasContent {
			break
		}
		hasContent = hasContent || !(isBlankOrComment(rest) || line[0] == '%')
		end += len(line)
	}
	return end
}
