# Prints the first lines of each panic and error of the failed tests in the JUnit file of nextest, without backtraces.

function unescape(text) {
    sub(/<\/system-err>.*/, "", text)
    gsub(/&quot;/, "\"", text)
    gsub(/&apos;/, "'", text)
    gsub(/&lt;/, "<", text)
    gsub(/&gt;/, ">", text)
    gsub(/&amp;/, "\\&", text)
    return text
}

/<testcase / { split($0, parts, "\""); name = parts[2]; failed = in_stderr = messages = lines_left = 0 }
/<(failure|error)[ >\/]/ { failed = 1; print name ":" }
sub(/.*<system-err>/, "") { in_stderr = 1 }
# The last panic alone is not enough: it often says only that another thread has panicked.
failed && in_stderr && /^thread .* panicked at |^Error: / && ++messages <= 5 { sub(/^thread .* panicked /, ""); lines_left = 6 }
/^[Ss]tack backtrace:|^note: |^<\/system-err>/ { lines_left = 0 }
lines_left > 0 && NF { print "    " substr(unescape($0), 1, 2000); lines_left-- }
/<\/system-err>/ { in_stderr = lines_left = 0 }
