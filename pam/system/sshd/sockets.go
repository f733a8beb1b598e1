package sshd

import (
	"cmp"
	"encoding/binary"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// Constants for listing sockets through netlink; see sock_diag(7). We use the older request format, because it returns
// both IPv4 and IPv6 sockets in one pass over the kernel's table. The newer format needs a separate request for each.
const (
	tcpDiagGetSock = 18
	diagRequest    = 16 + 60 // the request's size in bytes: a netlink header plus a struct inet_diag_req
	diagStates     = 16 + 52 // offset of the mask of TCP states in the request
	stateListen    = 1 << 10 // the bit for TCP_LISTEN in the mask of TCP states
	// Offsets of the socket's port, address and inode in an inet_diag_msg, and its size.
	diagPort, diagAddress, diagInode, diagEnd = 4, 8, 68, 72
)

// socket is a TCP socket that listens.
type socket struct {
	inode uint32
	at    netip.AddrPort
}

// listening returns the listening TCP sockets, sorted by inode. It uses netlink, which lets the kernel leave out all
// other sockets. Reading /proc/net/tcp instead would take milliseconds, and much longer on a busy machine.
func listening() ([]socket, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, os.NewSyscallError("sock_diag", err)
	}
	defer unix.Close(fd)
	all, err := dumpListening(fd)
	if err != nil {
		return nil, os.NewSyscallError("sock_diag", err)
	}
	// Sort the sockets so that callers can compare two lists. The kernel's order is arbitrary.
	slices.SortFunc(all, func(a, b socket) int { return cmp.Compare(a.inode, b.inode) })
	return all, nil
}

func dumpListening(fd int) ([]socket, error) {
	request := make([]byte, diagRequest)
	binary.NativeEndian.PutUint32(request[0:], diagRequest)
	binary.NativeEndian.PutUint16(request[4:], tcpDiagGetSock)
	binary.NativeEndian.PutUint16(request[6:], unix.NLM_F_REQUEST|unix.NLM_F_DUMP)
	binary.NativeEndian.PutUint32(request[diagStates:], stateListen)
	if err := unix.Sendto(fd, request, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return nil, err
	}

	var found []socket
	buffer := make([]byte, 8<<10) // the smallest buffer that netlink(7) allows
	for {
		n, _, err := unix.Recvfrom(fd, buffer, 0)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return nil, err
		}
		done, err := readDump(buffer[:n], &found)
		if done || err != nil {
			return found, err
		}
	}
}

// readDump reads the messages of one datagram.
func readDump(b []byte, found *[]socket) (done bool, err error) {
	for len(b) >= unix.NLMSG_HDRLEN {
		size := int(binary.NativeEndian.Uint32(b))
		kind := binary.NativeEndian.Uint16(b[4:])
		if size < unix.NLMSG_HDRLEN || size > len(b) {
			return false, unix.EBADMSG
		}

		body := b[unix.NLMSG_HDRLEN:size]
		switch {
		case kind == unix.NLMSG_DONE:
			return true, nil
		case kind == unix.NLMSG_ERROR && len(body) >= 4:
			return false, unix.Errno(-int32(binary.NativeEndian.Uint32(body)))
		case kind == tcpDiagGetSock && len(body) >= diagEnd:
			*found = append(*found, parseSocket(body))
		}
		b = b[min(len(b), (size+3)&^3):]
	}
	return false, nil
}

func parseSocket(body []byte) socket {
	address := netip.AddrFrom16([16]byte(body[diagAddress:])).Unmap()
	if body[0] == unix.AF_INET {
		address = netip.AddrFrom4([4]byte(body[diagAddress:]))
	}
	return socket{binary.NativeEndian.Uint32(body[diagInode:]),
		netip.AddrPortFrom(address, binary.BigEndian.Uint16(body[diagPort:]))}
}
