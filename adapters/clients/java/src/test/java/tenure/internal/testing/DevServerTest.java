package tenure.internal.testing;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class DevServerTest {
    @Test
    void onlyAUsedPortRepeatsTheStartAndNoFailureLeavesData(@TempDir Path bin, @TempDir Path data) throws IOException {
        Path program = bin.resolve("tenure");
        Exception absent = assertThrows(IOException.class, () -> DevServer.start(program.toString(), data));
        assertTrue(absent.getMessage().endsWith("set TENURE"));
        Files.writeString(program, """
            #!/bin/sh
            printf x >>"$0.starts"
            if [ "$(cat "$0.starts")" = x ]; then echo in use; else echo disk full; fi >&2
            """);
        assertTrue(program.toFile().setExecutable(true));
        Exception failed = assertThrows(IOException.class, () -> DevServer.start(program.toString(), data));
        assertEquals(program + " did not start: disk full", failed.getMessage());
        assertEquals("xx", Files.readString(bin.resolve("tenure.starts")));
        assertArrayEquals(new String[0], data.toFile().list());
    }
}
