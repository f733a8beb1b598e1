package server

import (
	"bufio"
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	jitter "math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/api"
	"pim-ssh/broker/audit"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// hostProcessEnv is set for test binaries that simulate hosts: both ends of ten thousand connections are more files
// than one process may open, and the broker's processor time must not include its hosts'.
const hostProcessEnv = "PIM_TEST_FLEET"

func TestMain(m *testing.M) {
	if os.Getenv(hostProcessEnv) == "" {
		os.Exit(m.Run())
	}
	if err := runHostProcess(); err != nil {
		fmt.Fprintln(os.Stderr, "fleet:", err)
		os.Exit(1)
	}
}

// simulation is what a process gets to know about its hosts.
type simulation struct {
	Address    string
	Policy     *policy.Document
	Deployment statement.Hash
	Keys       [][]byte           // private keys of the hosts
	After      *uint64            // position of their streams; nil: they start from the beginning
	Seen       *statement.LogHead // the newest checkpoint that they know
}

// simulationResult is what a process reports when all its hosts have had their first beat.
type simulationResult struct {
	CPU      float64 // seconds
	Attempts int
	Bytes    int
}

// hostProcess is a process that simulates hosts. They behave like the agent as far as a broker can see, and do nothing
// else.
type hostProcess struct {
	t    testing.TB
	cmd  *exec.Cmd
	to   io.WriteCloser
	from *bufio.Reader
}

// startHostProcess returns when the process is ready to connect its hosts.
func startHostProcess(t testing.TB, o simulation) *hostProcess {
	t.Helper()
	f := &hostProcess{t: t, cmd: exec.Command(os.Args[0])}
	f.cmd.Env, f.cmd.Stderr = append(os.Environ(), hostProcessEnv+"=1"), os.Stderr
	var err error
	f.to, err = f.cmd.StdinPipe()
	f.must(err)
	out, err := f.cmd.StdoutPipe()
	f.must(err)
	f.from = bufio.NewReader(out)
	f.must(f.cmd.Start())
	t.Cleanup(func() {
		f.to.Close()
		if err := f.cmd.Wait(); err != nil {
			t.Error(err)
		}
	})
	f.must(json.NewEncoder(f.to).Encode(o))
	f.readLine()
	return f
}

func (f *hostProcess) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *hostProcess) readLine() []byte {
	f.t.Helper()
	line, err := f.from.ReadBytes('\n')
	f.must(err)
	return line
}

// connect lets all hosts connect at once.
func (f *hostProcess) connect() {
	_, err := io.WriteString(f.to, "\n")
	f.must(err)
}

// result waits until each host has had its first beat. Their streams stay open.
func (f *hostProcess) result() (t simulationResult) {
	f.must(json.Unmarshal(f.readLine(), &t))
	return t
}

// runHostProcess is the main function of such a process.
func runHostProcess() error {
	from := bufio.NewReader(os.Stdin)
	line, err := from.ReadBytes('\n')
	var o simulation
	if err == nil {
		err = json.Unmarshal(line, &o)
	}
	hosts := make([]*simulatedHost, len(o.Keys))
	for i := range hosts {
		if err == nil {
			hosts[i], err = o.host(i)
		}
	}
	if err != nil {
		return err
	}
	fmt.Println("ready")
	if _, err := from.ReadByte(); err != nil {
		return nil // the test has ended
	}
	go func() { // the test ends when standard input does
		_, _ = io.Copy(io.Discard, from)
		os.Exit(0)
	}()
	var all simulationResult
	var fresh sync.WaitGroup
	for _, host := range hosts {
		fresh.Go(func() { host.follow() })
	}
	fresh.Wait()
	for _, host := range hosts {
		all.Attempts += host.attempts
		all.Bytes += host.bytes
	}
	all.CPU = cpuTime().Seconds()
	if err := json.NewEncoder(os.Stdout).Encode(all); err != nil {
		return err
	}
	for _, host := range hosts {
		fresh.Go(host.awaitEnd)
	}
	fresh.Wait()
	fmt.Println("each host has heard of an end")
	select {}
}

// cpuTime is the processor time that this process has used.
func cpuTime() time.Duration {
	var used unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &used); err != nil {
		panic(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// simulatedHost is one host.
type simulatedHost struct {
	simulation
	http      *http.Client
	checkedAt time.Time
	lines     *bufio.Reader // of its stream
	attempts  int
	bytes     int
}

func (o simulation) host(i int) (*simulatedHost, error) {
	key := ed25519.PrivateKey(o.Keys[i])
	own, err := api.SelfSigned(rand.Reader, key)
	if err != nil {
		return nil, err
	}
	var pins []statement.Key
	for _, broker := range o.Policy.Brokers {
		pins = append(pins, broker.Identity)
	}
	const timeout = 3 * time.Second // as api.Client has
	transport := &http.Transport{TLSClientConfig: api.ClientTLS(api.ProtocolHTTP, pins, &own),
		TLSHandshakeTimeout: timeout, DisableCompression: true,
		ResponseHeaderTimeout: 5 * timeout}
	return &simulatedHost{simulation: o, http: &http.Client{Transport: transport}}, nil
}

// follow tries as the agent does, with its pauses.
func (r *simulatedHost) follow() {
	for pause := 250 * time.Millisecond; ; pause = min(2*pause, 10*time.Second) {
		r.attempts++
		err := r.watchUntilBeat()
		if err == nil {
			return
		}
		if r.attempts > 5 {
			fmt.Fprintln(os.Stderr, "fleet:", err)
		}
		<-time.After(pause/2 + jitter.N(pause))
	}
}

// watchUntilBeat opens a stream and reads up to the first beat whose checkpoint is verified: to the agent, a beat
// without that proves nothing. The stream stays open.
func (r *simulatedHost) watchUntilBeat() error {
	if r.Seen != nil { // before the stream, which reuses the connection
		if text, err := r.record(audit.PathCheckpoint); err == nil && r.checkCheckpoint(string(text)) == nil {
			r.checkedAt = time.Now()
		}
	}
	url := "https://" + r.Address + "/v1/watch"
	if r.After != nil {
		url += fmt.Sprintf("?after=%d", *r.After)
	}
	response, err := r.http.Get(url)
	if err != nil {
		return err
	}
	lines := bufio.NewReaderSize(response.Body, 4<<10)
	r.lines = lines
	if response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	for proved := false; err == nil && !proved; {
		var beat api.Frame
		if beat, err = r.beat(lines); err == nil {
			proved = r.checkCheckpoint(beat.Checkpoint) == nil
		}
	}
	if err != nil {
		response.Body.Close()
	}
	return err
}

// awaitEnd reads the stream until it names the end of a grant.
func (r *simulatedHost) awaitEnd() {
	for {
		part, err := r.lines.ReadSlice('\n')
		if bytes.Contains(part, []byte(`"ended":{`)) {
			return
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			os.Exit(0) // a test that waits for the end fails to read it
		}
	}
}

// beat skips all frames before the first beat.
func (r *simulatedHost) beat(lines *bufio.Reader) (frame api.Frame, err error) {
	for begun := true; ; {
		part, err := lines.ReadSlice('\n')
		r.bytes += len(part)
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			begun = false
		case err != nil:
			return frame, err
		case begun && bytes.Contains(part, []byte(`"beat":`)):
			return frame, statement.DecodeStrict(part[:len(part)-1], &frame)
		default:
			begun = true
		}
	}
}

func (r *simulatedHost) checkCheckpoint(checkpoint string) error {
	if r.Seen == nil || !r.checkedAt.IsZero() && time.Since(r.checkedAt) < time.Minute { // as the agent does
		return nil
	}
	shown, err := audit.Open([]byte(checkpoint), r.Deployment, r.Policy.LogKeys())
	if err != nil {
		return err
	}
	return audit.Extends(r.record, *r.Seen, shown.LogHead)
}

// record reads a file of the broker's record.
func (r *simulatedHost) record(path string) ([]byte, error) {
	response, err := r.http.Get("https://" + r.Address + "/v1/" + path)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	return io.ReadAll(response.Body)
}
