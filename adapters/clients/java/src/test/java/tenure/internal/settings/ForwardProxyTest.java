package tenure.internal.settings;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class ForwardProxyTest {
    private static Address address(String text) {
        return Settings.load(Map.of("endpoints", text), Optional.empty()).addresses().get(0);
    }

    private static boolean passes(String setting, String exceptions, String target) {
        Map<String, String> environment = Map.of("HTTPS_PROXY", "gate:1", "NO_PROXY", exceptions);
        return ForwardProxy.parse(setting, environment).orElseThrow().serves(address(target));
    }

    @Test
    void aProxyCanBeWrittenInEachUsualWay() {
        Map.of(
            "HTTP://gate/", "http://gate:80 ",
            "gate_1:3128", "http://gate_1:3128 ",
            "ann@[::1]:8", "http://[::1]:8 Basic YW5uOg==",
            "http://a%5Cn:+@:%2F%ff\u00e9@gate", "http://gate:80 Basic YVxuOitAOi//w6k=",
            "http://ab:" + "aaa".repeat(3000) + "@gate", "http://gate:80 Basic YWI6" + "YWFh".repeat(3000),
            "a:#?%@gate:1", "http://gate:1 Basic YTojPyU=",
            "Env", "http://lower:1 ")
            .forEach((text, expected) -> {
                Map<String, String> environment = Map.of("https_proxy", "lower:1", "HTTPS_PROXY", "upper:1");
                ForwardProxy proxy = ForwardProxy.parse(text, environment).orElseThrow();
                assertEquals(expected, proxy.address() + " " + proxy.authorization().orElse(""));
            });
        List.of("NONE", "env").forEach(text -> assertEquals(Optional.empty(), ForwardProxy.parse(text, Map.of())));
    }

    @Test
    void aWrongProxyIsRefusedWithoutItsPassword() {
        for (String text : List.of(
                "true", "gate:0", "https://a:secret@gate:1", "http://a:1/secret@gate", "http://a:secret")) {
            Exception failure = assertThrows(
                IllegalArgumentException.class, () -> Settings.load(Map.of("proxy", text), Optional.empty()));
            assertTrue(failure.getMessage().contains("proxy") && !failure.getMessage().contains("secret"), text);
        }
    }

    @Test
    void onlyTheProxyOfTheEnvironmentHasExceptions() {
        String list = "A.test, .b.test,*.c.test,,d.test:443,10.0.0.0/9,192.0.2.1,fd00::/8,2001:db8::1,"
            + "[2001:db8::2]:443,2.2";
        for (String target : List.of(
                "a.test", "x.a.TEST.", "b.test", "c.test", "d.test:443", "10.127.0.1", "192.0.2.1", "[fd12::1]",
                "[2001:db8:0::1]", "[2001:db8::2]:443", "https://localhost")) {
            assertTrue(!passes("env", list, target) && passes("gate:1", list, target), target);
        }
        for (String target : List.of("xa.test", "d.test", "10.128.0.1", "192.0.2.2", "[2001:db8::2]")) {
            assertTrue(passes("env", list, target) && passes("env", "", target) && !passes("env", "*", target), target);
        }
        assertFalse(passes("gate:1", "", "http://a.test"));
    }

    @Test
    void port443IsTriedAsGiven() {
        assertEquals(new Address("https", "locks.example", 443, 442, "", false, true), address("locks.example:443"));
    }
}
