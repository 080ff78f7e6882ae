package library

import (
	"os"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestMain(m *testing.M) { os.Exit(effort.RunRepresentatives(m, "../..")) }
