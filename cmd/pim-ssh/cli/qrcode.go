package cli

import (
	"fmt"

	"github.com/boombuler/barcode/qr"
)

// QRCode encodes text as a QR code, and returns its rows of squares, where true is dark.
func QRCode(text string, level qr.ErrorCorrectionLevel) ([][]bool, error) {
	code, err := qr.Encode(text, level, qr.Auto)
	if err != nil {
		return nil, fmt.Errorf("drawing the QR code: %w", err)
	}

	side := code.Bounds().Dx()
	dark := make([][]bool, side)
	for row := range dark {
		dark[row] = make([]bool, side)
		for column := range dark[row] {
			red, _, _, _ := code.At(column, row).RGBA()
			dark[row][column] = red == 0
		}
	}
	return dark, nil
}
