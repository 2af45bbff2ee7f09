import java.io.IOException;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.AnnotationConfigUtils;
import org.springframework.context.annotation.ConfigurationClassPostProcessor;

/** Runs the beans of the guide until its input ends. */
public final class SpringInstance {
    /** Debian's Spring cannot generate classes. This is what later versions call proxyBeanMethods = false. */
    static final class WithoutProxies extends ConfigurationClassPostProcessor {
        @Override
        public void enhanceConfigurationClasses(ConfigurableListableBeanFactory beans) { }
    }

    private SpringInstance() { }

    public static void main(String[] arguments) throws IOException {
        System.setProperty("report.cron", "* * * * * *");
        AnnotationConfigApplicationContext context = new AnnotationConfigApplicationContext();
        context.getBeanDefinition(AnnotationConfigUtils.CONFIGURATION_ANNOTATION_PROCESSOR_BEAN_NAME)
            .setBeanClassName(WithoutProxies.class.getName());
        context.register(ReportConfiguration.class);
        context.refresh();
        System.in.readAllBytes();
        context.close();
    }
}
