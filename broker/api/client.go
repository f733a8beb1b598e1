package api

import (
	"cmp"
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// A client's timeouts, which are about as long as a user would wait.
const (
	dialTimeout   = 3 * time.Second
	answerTimeout = 15 * time.Second
)

// Timeouts of a client that can ask another broker instead.
const (
	nextDialTimeout = 1 * time.Second
	// How long to wait for one broker's response. It gives a running broker time to reply that it is unavailable.
	nextAnswerTimeout = 6 * time.Second
	// How long to keep retrying while brokers elect a leader, which usually takes under three seconds.
	electionTime = 6 * time.Second
	firstPause   = 50 * time.Millisecond
	lastPause    = 400 * time.Millisecond
)

// maxAnswer is the largest answer in bytes that a client reads.
const maxAnswer = 64 << 20

// Config says which brokers a Client calls, and as whom.
type Config struct {
	Policy *policy.Document // supplies the brokers' addresses, and the TLS keys that they must have
	// If set, the only host:port to dial (PIM_SSH_BROKER). The server must still have the key of a broker in Policy.
	Address  string
	Proxy    string        // the URL of an HTTP proxy; defaults to $PIM_SSH_PROXY
	Reader   *Reader       // signs a user's reads; if nil, only public routes can be read
	Identity crypto.Signer // a host's key for TLS; nil for users
	// How far down the list of brokers to start. A host increases this to move on from a broker that it has rejected.
	Skip   int
	Blocks statement.Hash // a host's digest of its blocked keys; see HeaderBlocks
	Newest statement.Hash // the hash of a host's newest policy revision; see HeaderPolicy
	// Known is the hash of any policy revision, usually the deployment ID. A client without a Reader or an Identity
	// needs it to read a private policy. It is never sent; see ProveKnown.
	Known statement.Hash

	// Dial opens the connections that TLS runs over. If it is nil, a net.Dialer is used.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// LastAddresses, if not nil, caches the brokers' IP addresses, which are dialled when DNS is down.
	LastAddresses *LastAddresses
}

// Client calls the brokers of one deployment, one after the other until one answers. It is safe for concurrent use and
// keeps connections open until Close. Every error is a *broker.Error or wraps one.
type Client struct {
	addresses []string
	first     *atomic.Int32 // the broker that answered last, which is asked first
	hinted    *atomic.Int32 // the last leader that a broker named
	isHost    bool          // hosts do not switch to the leader, so that they stay spread over the brokers
	timeout   time.Duration // how long to wait for one broker
	reader    *Reader
	blocks    statement.Hash
	newest    statement.Hash
	known     statement.Hash
	unpacks   bool // request policy revisions in packed form; see HeaderPacked
	http      *http.Client
	transport *http.Transport
}

// NewClient makes a client that accepts only brokers of the given policy.
func NewClient(config Config) (*Client, error) {
	if config.Policy == nil || len(config.Policy.Brokers) == 0 {
		return nil, &broker.Error{Kind: broker.Invalid, Msg: "no brokers are known",
			Hint: "join a deployment: pim-ssh login CHAINFILE"}
	}

	pins := make([]statement.Key, 0, len(config.Policy.Brokers))
	addresses := make([]string, 0, len(config.Policy.Brokers))
	for _, name := range lists.SortedKeys(config.Policy.Brokers) {
		pins = append(pins, config.Policy.Brokers[name].Identity)
		addresses = append(addresses, config.Policy.Brokers[name].Address)
	}
	if config.Address != "" {
		addresses = []string{config.Address}
	}

	var own *tls.Certificate
	if config.Identity != nil {
		shown, err := hostCertificate(config.Identity)
		if err != nil {
			return nil, err
		}
		own = &shown
	}

	dial := dialTimeout
	answer := answerTimeout
	if len(addresses) > 1 {
		dial = nextDialTimeout
		answer = nextAnswerTimeout
	}

	connect := config.Dial
	if connect == nil {
		connect = (&net.Dialer{Timeout: dial}).DialContext
	}
	if config.LastAddresses != nil {
		connect = config.LastAddresses.around(connect)
	}
	connect = withProxy(config.Proxy, connect)

	transport := &http.Transport{
		DialContext:           connect,
		TLSClientConfig:       ClientTLS(ProtocolHTTP, pins, own),
		TLSHandshakeTimeout:   dial,
		ResponseHeaderTimeout: answer,
		IdleConnTimeout:       90 * time.Second,
		DisableCompression:    true,
	}
	httpClient := &http.Client{Transport: explainingTransport{transport},
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return errors.New("unexpected redirect: brokers " +
				"never send one")
		}}

	c := &Client{addresses: addresses, first: new(atomic.Int32), timeout: answer, blocks: config.Blocks, newest: config.Newest,
		reader: config.Reader, known: config.Known,
		http: httpClient, transport: transport, hinted: new(atomic.Int32), isHost: config.Identity != nil}
	c.hinted.Store(-1)
	first := (int(firstBroker(config.Identity, len(addresses))) + config.Skip) % len(addresses)
	c.first.Store(int32(first))
	if c.isHost {
		transport.DialTLSContext = (&hostDialer{connect: connect, config: transport.TLSClientConfig,
			long: answer, last: addresses[(first+len(addresses)-1)%len(addresses)], redials: len(addresses) == 1}).dial
	}
	return c, nil
}

// firstBroker chooses the broker to try first. Hosts are spread by the hash of their key, and users begin with broker
// 0.
func firstBroker(identity crypto.Signer, brokers int) int32 {
	if identity == nil {
		return 0
	}
	key, _ := statement.KeyOfPublic(identity.Public()) // the error can be ignored, because brokers refuse unsupported key types anyway
	sum := sha256.Sum256([]byte(key))
	return int32(int(sum[0]) % brokers)
}

// As returns a client that reads as another user. The two clients share their connections and their preferred broker.
func (c *Client) As(reader *Reader) *Client {
	reading := *c
	reading.reader = reader
	return &reading
}

// Close drops idle connections.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// Policies returns the policy revisions whose numbers are greater than the "after" argument, in order. It also returns
// the revision that is waiting out its delay, if any. The caller must verify them all with policy.Chain.
func (c *Client) Policies(ctx context.Context, after uint64) (Policies, error) {
	return c.Get[Policies](ctx, "/v1/policy?after="+strconv.FormatUint(after, 10))
}

// PackedPolicies is like Policies, but lets the broker send revisions as deltas instead of full documents. Decode the
// result with policy.Chain.Unpack or Extend.
func (c *Client) PackedPolicies(ctx context.Context, after uint64) (Policies, error) {
	packed := *c
	packed.unpacks = true
	return packed.Policies(ctx, after)
}

// Submit sends one signed message. After an Unavailable error the outcome is unknown, so submit it again: that is
// harmless and returns the original answer.
func (c *Client) Submit(ctx context.Context, proof statement.Proof) (Answer, error) {
	var answer Answer
	err := c.post(ctx, "/v1/statements", proof, &answer)
	return answer, err
}

// Whoami returns who the caller is in the broker's current policy.
func (c *Client) Whoami(ctx context.Context) (Whoami, error) {
	return c.Get[Whoami](ctx, "/v1/whoami")
}

// Roles returns every role.
func (c *Client) Roles(ctx context.Context) ([]RoleView, error) {
	answer, err := c.Get[Roles](ctx, "/v1/roles")
	return answer.Roles, err
}

// Requests returns the pending requests that concern the caller.
func (c *Client) Requests(ctx context.Context) ([]RequestView, error) {
	answer, err := c.Get[Requests](ctx, "/v1/requests")
	return answer.Requests, err
}

// AllRequests returns the requests that concern the caller, including ended ones that brokers still have.
func (c *Client) AllRequests(ctx context.Context) ([]RequestView, error) {
	answer, err := c.Get[Requests](ctx, "/v1/requests?all=true")
	return answer.Requests, err
}

// Request returns one request, given an unambiguous prefix of the request's id or of its grant's id.
func (c *Client) Request(ctx context.Context, id string) (RequestView, error) {
	return c.Get[RequestView](ctx, "/v1/requests/"+url.PathEscape(id))
}

// Grants returns the waiting and active grants that concern the caller.
func (c *Client) Grants(ctx context.Context) ([]GrantView, error) {
	answer, err := c.Get[Grants](ctx, "/v1/grants")
	return answer.Grants, err
}

// Grant returns one grant, given an unambiguous prefix of the grant's id or of its request's id. The holder also gets
// certificates.
func (c *Client) Grant(ctx context.Context, id string) (GrantView, error) {
	return c.Get[GrantView](ctx, "/v1/grants/"+url.PathEscape(id))
}

// Inbox returns the requests that the caller can decide now.
func (c *Client) Inbox(ctx context.Context) ([]RequestView, error) {
	answer, err := c.Get[Requests](ctx, "/v1/inbox")
	return answer.Requests, err
}

// Reviews returns the emergency grants that the caller may review. An auditor gets all unreviewed emergency grants.
func (c *Client) Reviews(ctx context.Context) ([]broker.Review, error) {
	answer, err := c.Get[Reviews](ctx, "/v1/reviews")
	return answer.Reviews, err
}

// ReadDrills returns the status of recent drills. The status is nil if the broker is still reading the audit log.
func ReadDrills(ctx context.Context, c *Client) (*broker.DrillStatus, error) {
	page, err := c.Get[BreakglassSessions](ctx, "/v1/entries")
	return page.Drills, err
}

// Entries returns the unreviewed break-glass and console sessions. The caller must be an operator, auditor or steward.
func (c *Client) Entries(ctx context.Context) ([]EntryView, error) {
	return pagedList[EntryView, uint64]{
		fetch: func(after uint64) ([]EntryView, bool, error) {
			page, err := c.Get[BreakglassSessions](ctx, fmt.Sprintf("/v1/entries?after=%d", after))
			return page.Entries, page.More, err
		},
		key: func(e EntryView) uint64 { return e.Index }, compare: cmp.Compare[uint64],
	}.all()
}

// BlockedKeys returns the caller's blocked keys. Operators, auditors and stewards get all users' blocked keys.
func (c *Client) BlockedKeys(ctx context.Context) ([]broker.BlockedKey, error) {
	answer, err := c.Get[BlockedKeys](ctx, "/v1/blocked-keys")
	return answer.Keys, err
}

// Activity returns one page of the hosts' reports about a grant. For the first page, pass after=0.
func (c *Client) Activity(ctx context.Context, id broker.GrantID, after uint64) (Activity, error) {
	return c.Get[Activity](ctx, fmt.Sprintf("/v1/activity/%s?after=%d", id, after))
}

// Unready returns the hosts of a request on which its grant may not work.
func (c *Client) Unready(ctx context.Context, id broker.RequestID) (Unready, error) {
	return c.Get[Unready](ctx, "/v1/unready/"+string(id))
}

// Renewals returns the caller's open requests to renew an eligibility. A steward gets everybody's.
func (c *Client) Renewals(ctx context.Context) ([]broker.Renewal, error) {
	answer, err := c.Get[Renewals](ctx, "/v1/renewals")
	return answer.Renewals, err
}

// maxHostPages limits the number of pages in a list of hosts.
const maxHostPages = 25

var errTooManyHostPages = &broker.Error{Kind: broker.Invalid, Hint: errOutOfOrder.Hint,
	Msg: fmt.Sprintf("the broker's list of hosts has more than %d pages", maxHostPages)}

// Hosts returns the enrolled hosts, and the signed removals of former hosts.
func (c *Client) Hosts(ctx context.Context) (Hosts, error) {
	var last Hosts // the removals are on the last page
	pages := 0
	all, err := pagedList[HostView, statement.HostName]{
		fetch: func(after statement.HostName) ([]HostView, bool, error) {
			pages++
			if pages > maxHostPages {
				return nil, false, errTooManyHostPages
			}
			last = Hosts{}
			err := c.get(ctx, "/v1/hosts?after="+string(after), &last)
			return last.Hosts, last.More, err
		},
		key: func(h HostView) statement.HostName { return h.Name }, compare: cmp.Compare[statement.HostName],
	}.all()
	if err != nil {
		return Hosts{}, err
	}
	last.Hosts = all
	return last, nil
}

// DroppedHost returns the identity key of the last machine with this name that was dropped from a pool, or "".
func (c *Client) DroppedHost(ctx context.Context, name statement.HostName) (statement.Key, error) {
	answer, err := c.Get[Hosts](ctx, "/v1/hosts?dropped="+string(name))
	return answer.Dropped, err
}

// Ask fetches a request that the calling user started on a host with "pim-ssh sudo", given its confirmation code. The
// request is in the form of a report signed by that host.
func (c *Client) Ask(ctx context.Context, code statement.AskCode) (statement.Proof, error) {
	answer, err := c.Get[SudoRequestView](ctx, "/v1/asks/"+string(code))
	return answer.Report, err
}

// HostReports returns a host's newest reports of its readiness and of its standing privileges.
func (c *Client) HostReports(ctx context.Context, host statement.HostName) (HostReport, error) {
	var answer HostReports
	if err := c.get(ctx, "/v1/standing?host="+string(host), &answer); err != nil {
		return HostReport{}, err
	}
	if len(answer.Hosts) != 1 {
		return HostReport{}, broker.Refusef(broker.Invalid, "", "the broker returned reports for %d hosts instead of one",
			len(answer.Hosts))
	}
	return answer.Hosts[0], nil
}

// AllHostReports calls the take function with each host's newest reports, in name order, and stops at the first error.
func (c *Client) AllHostReports(ctx context.Context, take func(HostReport) error) error {
	return pagedList[HostReport, statement.HostName]{
		fetch: func(after statement.HostName) ([]HostReport, bool, error) {
			page, err := c.Get[HostReports](ctx, "/v1/standing?after="+string(after))
			return page.Hosts, page.More, err
		},
		key: func(r HostReport) statement.HostName { return r.Host }, compare: cmp.Compare[statement.HostName],
	}.each("", take)
}

// Record returns a function that downloads the files of a broker's audit log. Auditors may read every file. Hosts may
// read the checkpoints and hashes, but not the events. The error for a missing file also matches fs.ErrNotExist.
func (c *Client) Record(ctx context.Context) logtree.Source {
	return c.auditLog(func(path string, into any) error { return c.get(ctx, path, into) })
}

// RecordOnce reads the audit log as the Record method does, but gives up after trying each broker once.
func (c *Client) RecordOnce(ctx context.Context) logtree.Source {
	return c.auditLog(func(path string, into any) error { return c.tryAll(ctx, http.MethodGet, path, nil, into) })
}

func (c *Client) auditLog(get func(path string, into any) error) logtree.Source {
	return func(path string) ([]byte, error) {
		var data []byte
		err := get("/v1/"+path, &data)
		if broker.KindOf(err) == broker.Missing {
			err = fmt.Errorf("%w: %w", err, fs.ErrNotExist)
		}
		return data, err
	}
}

// ErrNotReady means that a broker was reached, but cannot answer for the cluster.
var ErrNotReady = errors.New("the broker is not ready")

// Health asks each broker in turn and returns nil when one is ready.
func (c *Client) Health(ctx context.Context) error {
	var answer Health
	if err := c.get(ctx, "/healthz", &answer); err != nil {
		return err
	}
	if !answer.Ready {
		return &broker.Error{Kind: broker.Unavailable, Msg: ErrNotReady.Error(), Hint: "try again in a moment",
			Err: ErrNotReady}
	}
	return nil
}

// UnlistedCA is the message with which a broker refuses to sign a certificate because the policy does not list its CA
// key. Released brokers signal this only by the text, so it must not change. Only Client.unreachable looks for it.
const UnlistedCA = "this broker's CA key is not in the policy"

// UnlistedCAHint tells the user what to do about an UnlistedCA error.
const UnlistedCAHint = "ask an operator: pim-ssh cluster status shows which broker it is and what to do"

// unreachable combines the errors from all brokers into one error, with a suitable hint, when none of them could serve
// a request.
func (c *Client) unreachable(causes []error) error {
	if slices.ContainsFunc(causes, func(cause error) bool { return strings.HasSuffix(cause.Error(), UnlistedCA) }) {
		return &broker.Error{Kind: broker.Unavailable, Msg: "no broker issued a certificate: " + summarize(causes),
			Hint: UnlistedCAHint, Err: errors.Join(causes...)}
	}

	all := errors.Join(causes...)
	hint := cmp.Or(RouteHint(all), "check the network, or set PIM_SSH_BROKER=HOST:PORT or PIM_SSH_PROXY=http://HOST:PORT")
	if answer, reached := errors.AsType[*broker.Error](all); reached {
		hint = cmp.Or(answer.Hint, "try again in a moment; an operator can find the cause with pim-ssh cluster status")
	} else if IsWrongBroker(all) {
		hint = "check the broker's address, and that no proxy inspects TLS"
	}
	if IsWrongBroker(all) {
		hint += "; if the brokers have new keys, ask a steward for the current signed policy file and run " +
			"pim-ssh login CHAINFILE --no-sso"
	}
	return &broker.Error{Kind: broker.Unavailable, Msg: "no broker answered: " + summarize(causes), Hint: hint, Err: all}
}
