package playback

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode"

	"pim-ssh/broker/protocol/recording"
)

// excerptOf returns the page for an excerpt of a recording. The recording has the given number of output events, one
// second apart.
func excerptOf(t testing.TB, e Excerpt, outputs int, output func(int) string) Page {
	v := &pageView{want: e}
	must(0, v.begin(&heading{Begin: recording.Begin{Columns: 80, Rows: 24}}))
	for i := range outputs {
		must(0, v.event(t.Context(), recording.Event{Kind: recording.KindOutput, At: time.Duration(i) * time.Second, Data: []byte(output(i))}))
	}
	must(0, v.end(verified))
	return v.Page
}

func TestLongRecordingIsServedInContiguousParts(t *testing.T) {
	const outputs = 2500
	numbered := func(i int) string { return fmt.Sprintf("\r\n%-78dx", i) }
	var frames, parts int
	for from := time.Duration(0); parts == 0 || from != 0; parts++ {
		p := excerptOf(t, Excerpt{From: from}, outputs, numbered)
		for _, f := range p.Frames {
			if last := f.Changed[min(frames+1, 23)]; f.At != int64(frames)*1000 || !strings.HasPrefix(last[0].Text, fmt.Sprint(frames, " ")) {
				t.Fatalf("frame %d: %+v", frames, f)
			}
			frames++
		}
		from = p.NextFrom
		if len(p.Lines) != maxLines || p.AllLines != outputs+1 || len(p.Frames[0].Changed) != 24 {
			t.Fatalf("part %d has %d of %d lines, and begins with %d rows", parts, len(p.Lines), p.AllLines, len(p.Frames[0].Changed))
		}
	}
	if frames != outputs || parts < 2 {
		t.Errorf("%d frames in %d parts", frames, parts)
	}
	if p := excerptOf(t, Excerpt{Search: "249", SkipLines: 2}, outputs, numbered); p.AllLines != 13 || p.Lines[0].Text[:5] != "2249 " {
		t.Errorf("%d lines fit: %+v", p.AllLines, p.Lines)
	}
}

func FuzzAPageHasOnlyTextAndKnownClasses(f *testing.F) {
	f.Add("\x1b[1;4;38;5;196;48;2;1;2;3mred\x1b[7;30;40m\u202e世界\x1b[1D \x1b]0;t\a\xff\x1b[107;38:2::255:255:255mx")
	known := regexp.MustCompile(`^((bold|faint|italic|underlined|struck|[fb]g([0-9]|1[0-5]))( |$))*$`)
	isHidden := func(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Cf) }
	f.Fuzz(func(t *testing.T, output string) {
		p := excerptOf(t, Excerpt{}, 1, func(int) string { return output })
		for _, spans := range p.Frames[0].Changed {
			for _, s := range spans {
				if strings.ContainsFunc(s.Text, isHidden) || !known.MatchString(s.Classes) {
					t.Errorf("%+q", s)
				}
			}
		}
		for _, l := range p.Lines {
			if strings.ContainsFunc(l.Text, isHidden) {
				t.Errorf("%+q", l.Text)
			}
		}
	})
}

func TestThePlayerStartsWithTheLineThatALinkPointsTo(t *testing.T) {
	v := &pageView{want: Excerpt{From: time.Second}} // a link has whole milliseconds
	must(0, v.begin(&heading{Begin: recording.Begin{Columns: 80, Rows: 24}}))
	for _, e := range []recording.Event{{Data: []byte("# ")}, {At: 1000400 * time.Microsecond, Data: []byte("rm ledger\r\n")},
		{At: 1010 * time.Millisecond, Data: []byte("\x1b[2J")}} {
		e.Kind = recording.KindOutput
		must(0, v.event(t.Context(), e))
	}
	must(0, v.end(verified))
	if f := v.Frames[0]; f.At != 1000 || !strings.Contains(fmt.Sprint(f.Changed[0]), "rm ledger") {
		t.Errorf("the first frame is at %d ms, and shows %v", f.At, f.Changed[0])
	}
}
