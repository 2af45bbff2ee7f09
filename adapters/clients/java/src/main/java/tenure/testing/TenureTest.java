package tenure.testing;

import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Provides parameters of the type {@link TestServer}. From the start of this class until the JVM ends, clients of other
 * servers fail with {@code forbidden}, except with {@link tenure.ClientBuilder#ignoreIsolation}.
 */
@ExtendWith(TestServer.Resolver.class)
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE) // JUnit reads methods and instance fields only after @BeforeAll
public @interface TenureTest { }
